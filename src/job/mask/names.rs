//! Masks the names of variables and of other parts that may hold a value, and restores them.

use serde_json::{Map, Value};

use super::MaskRules;
use crate::fields::part_names::{CONFIG, ENV};
use crate::fields::value::{MASK, Texts};
use crate::spec::Spec;

/// The hidden names among `parts`, each with the mask that stands for it.
fn masks<'t>(key: &str, parts: &'t Texts, rules: MaskRules) -> Vec<(&'t String, String)> {
    let mut masks = Vec::new();
    for (name, value) in parts {
        if rules.shown_part(key, name, value) == MASK {
            let number = if masks.is_empty() { String::new() } else { masks.len().to_string() };
            masks.push((name, format!("{MASK}{number}")));
        }
    }
    masks
}

/// Masks the hidden names of `spec` in `shown`, which is a copy of it with masked values.
pub(super) fn mask(spec: &Spec, shown: &mut Spec, rules: MaskRules) {
    for (key, parts, shown) in [
        (ENV, &spec.env, &mut shown.env),
        (CONFIG, &spec.executor_config, &mut shown.executor_config),
    ] {
        let masks = masks(key, parts, rules);
        shown.retain(|name, _| masks.iter().all(|(hidden, _)| *hidden != name));
        shown.extend(masks.into_iter().map(|(_, mask)| (mask, MASK.to_owned())));
    }
}

/// Puts the names of `stored` in the place of their masks in `request`.
pub(super) fn unmask(request: &mut Map<String, Value>, stored: &Spec) {
    for (key, parts) in [(ENV, &stored.env), (CONFIG, &stored.executor_config)] {
        let Some(Value::Object(sent)) = request.get_mut(key) else { continue };
        let mut restored = Vec::new();
        for (name, mask) in masks(key, parts, MaskRules::Narrow) {
            restored.extend(sent.remove(&mask).map(|value| (name.clone(), value)));
        }
        sent.extend(restored);
    }
    // A job object has the variables in Dkron's form too.
    let text = request.get_mut(CONFIG).and_then(|config| config.get_mut(ENV));
    if let Some(Value::String(text)) = text {
        let masks = masks(ENV, &stored.env, MaskRules::Narrow);
        let mut pairs = Vec::new();
        for pair in text.split(',') {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            match masks.iter().find(|(_, mask)| mask == name) {
                Some((name, _)) => pairs.push(format!("{name}={value}")),
                None => pairs.push(pair.to_owned()),
            }
        }
        *text = pairs.join(",");
    }
}
