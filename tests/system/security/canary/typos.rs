//! Texts with a secret, and the typos that people make around it.

use bellwether::rng::Rng;

/// What a typo may lose or double. The words in capitals stay as they are.
const SIGNS: [char; 16] =
    ['=', ':', '/', '@', '"', '\'', ' ', '\n', ',', '<', '[', ']', '{', '}', '.', '-'];
/// How many texts with two typos are made of each template.
const PAIRS: usize = 10;

/// The seed of the texts with two typos. `CANARY_SEED` tries another one.
pub(super) fn seed() -> u64 {
    std::env::var("CANARY_SEED").map_or(1, |text| text.parse().expect("CANARY_SEED: a number"))
}

/// Each template, also with each single typo and with some pairs of them. Only what stands between
/// two `|` gets typos.
pub(super) fn mutations(templates: &[&str]) -> Vec<String> {
    let mut rng = Rng::new(seed());
    let mut all = Vec::new();
    for template in templates {
        let [before, text, after] = template.split('|').collect::<Vec<_>>()[..] else {
            panic!("no two marks in {template}")
        };
        let singles = typos(text);
        let mut texts = vec![text.to_owned()];
        for _ in 0..PAIRS {
            let pairs = typos(&singles[rng.below(singles.len() as u64) as usize]);
            let Some(pair) = pairs.get(rng.below(pairs.len().max(1) as u64) as usize) else {
                continue;
            };
            // With another sign gone too, a password would be the name of a host.
            if pair.contains('@') == text.contains('@') {
                texts.push(pair.clone());
            }
        }
        texts.extend(singles);
        texts.sort();
        texts.dedup();
        all.extend(texts.iter().map(|text| format!("{before}{text}{after}")));
    }
    all
}

/// `text` with one sign that is missing, doubled or wrong.
fn typos(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (at, sign) in text.match_indices(SIGNS) {
        let mut replacements = vec![String::new(), sign.repeat(2)];
        match sign {
            "=" => replacements.extend([":".into(), " ".into()]),
            "'" => replacements.push("’".into()),
            _ => {}
        }
        for new in replacements {
            found.push(format!("{}{new}{}", &text[..at], &text[at + 1..]));
        }
    }
    found
}
