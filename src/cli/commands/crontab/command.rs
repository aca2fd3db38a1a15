//! The command of a line, its standard input, and a name for it.

/// Splits a command at its first bare `%`: what follows is the standard input, in which each `%` is
/// a new line. `\%` is a percent sign. The last part warns of a `%` that looks like a mistake.
pub(super) fn split(command: &str) -> (String, Option<String>, Option<&'static str>) {
    let (mut script, mut input) = (String::new(), None::<String>);
    let mut chars = command.chars().peekable();
    let mut warning = None;
    while let Some(c) = chars.next() {
        let out = input.as_mut().unwrap_or(&mut script);
        match c {
            '\\' if chars.peek() == Some(&'%') => {
                chars.next();
                out.push('%');
            }
            '%' => {
                let is_format = out.ends_with('+') || out.ends_with("+\"") || out.ends_with("+'");
                if is_format {
                    warning = Some(
                        "a % without a backslash ends the command, which looks like a mistake; \
                         cron has never run it otherwise",
                    );
                }
                match &mut input {
                    Some(input) => input.push('\n'),
                    None => input = Some(String::new()),
                }
            }
            c => out.push(c),
        }
    }
    let input = input.map(|input| input + "\n");
    (script.trim_end().to_owned(), input, warning)
}

/// Programs that run another one, which says more about the job.
const RUNNERS: [&str; 12] = [
    "sudo", "nice", "ionice", "exec", "env", "time", "nohup", "flock", "timeout", "bash", "sh",
    "cd",
];

/// A name for a job from its command: the program and its next plain word, such as `pg-dump-shop`.
pub(super) fn name_of(command: &str) -> String {
    let words = command.split([' ', '\t', ';', '|', '&', '>', '<']).filter(|word| !word.is_empty());
    let is_plain =
        |word: &&str| !word.starts_with(['-', '$', '(', '`', '"', '\'']) && !word.contains('=');
    let base = |word: &str| {
        let word = word.split(['$', '`', '(']).next().unwrap_or_default();
        let name = word.rsplit('/').find(|part| !part.is_empty()).unwrap_or_default();
        let stem = name.split_once('.').map_or(name, |(stem, _)| stem);
        let plain = |c: char| if c.is_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
        stem.chars().map(plain).collect::<String>().trim_matches('-').to_owned()
    };
    let names = words.filter(is_plain).map(base);
    let names = names.filter(|name| !name.is_empty() && !RUNNERS.contains(&name.as_str()));
    let name = names.take(2).collect::<Vec<_>>().join("-");
    let short: String = name.chars().take(60).collect();
    if short.is_empty() { "job".into() } else { short }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percent_sign_begins_the_input() {
        for (command, script, input) in [
            ("a b", "a b", None),
            ("date +\\%F", "date +%F", None),
            ("mail ann%Hi%there\\%", "mail ann", Some("Hi\nthere%\n")),
            ("cat%", "cat", Some("\n")),
            ("a \\\\ b", "a \\\\ b", None),
        ] {
            let found = split(command);
            assert_eq!((found.0.as_str(), found.1.as_deref()), (script, input), "{command}");
        }
    }

    #[test]
    fn a_job_is_named_after_its_command() {
        for (command, name) in [
            ("pg_dump shop | gzip > /backup/x", "pg-dump-shop"),
            ("/usr/bin/php /srv/clean.php", "php-clean"),
            ("cd /srv && ./run.sh --all", "srv-run"),
            ("sudo -u www A=1 /opt/certbot renew", "www-certbot"),
            ("$(x)", "job"),
        ] {
            assert_eq!(name_of(command), name, "{command}");
        }
    }
}
