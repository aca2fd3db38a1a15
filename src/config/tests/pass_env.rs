//! Which variables of its environment an agent passes to jobs.

use super::*;
use crate::pass_env::{PASSED_MAX, PASSED_MAX_BYTES};

#[test]
fn only_the_named_variables_and_the_time_zone_are_passed() {
    let variables: &[(&str, &str)] = &[
        ("TZ", "UTC0"),
        ("DB_URL", "a=b,c"),
        ("DB_USER", ""),
        ("PATH", "/opt/bin"),
        ("PWD", "/"),
        ("INVOCATION_ID", "1"),
        ("NOTIFY_SOCKET", "/run/notify"),
        ("BELLWETHER_LOG_LEVEL", "warn"),
    ];
    for (names, passed, warning) in [
        (&[][..], "TZ", ""),
        (&["DB_URL"], "DB_URL TZ", ""),
        (&["DB_URL,PATH"], "DB_URL PATH TZ", ""),
        (&["DB_*", "DB_URL"], "DB_URL DB_USER TZ", ""),
        (&["*"], "DB_URL DB_USER PATH TZ", ""),
        // What is named is meant.
        (&["PWD"], "PWD TZ", ""),
        (&["DB_NAME"], "TZ", "the environment of the agent has no variable \"DB_NAME\""),
        (&["X*"], "TZ", "the environment of the agent has no variable \"X*\""),
    ] {
        let flags: Vec<&str> = names.iter().flat_map(|name| ["--pass-env", name]).collect();
        let settings = load(&flags, variables).unwrap();
        let got: Vec<&str> = settings.job_env.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(got.join(" "), passed, "{names:?}");
        assert_eq!(settings.warnings.is_empty(), warning.is_empty(), "{:?}", settings.warnings);
        assert!(settings.warnings.iter().all(|text| text.contains(warning)), "{names:?}");
    }
    for wrong in ["DB_URL=x", "$DB_URL", "A B", "A*B", "**"] {
        let errors = load(&["--pass-env", wrong], variables).unwrap_err();
        assert!(errors[0].contains("is not the name of a variable"), "{errors:?}");
    }
}

#[test]
fn more_variables_than_an_order_may_have_are_refused() {
    for (count, length, is_refused) in [
        (PASSED_MAX, 1, false),
        (PASSED_MAX + 1, 1, true),
        (1, PASSED_MAX_BYTES - 6, false),
        (1, PASSED_MAX_BYTES - 5, true),
    ] {
        let names: Vec<String> = (0..count).map(|number| format!("A{number:03}")).collect();
        let value = "x".repeat(length);
        let variables: Vec<(&str, &str)> =
            names.iter().map(|name| (name.as_str(), value.as_str())).collect();
        let refused = load(&["--pass-env", "*"], &variables).err();
        assert_eq!(refused.is_some(), is_refused, "{count} {length}");
        assert!(refused.is_none_or(|all| all[0].contains("are too many; at most 3072")));
    }
}
