//! What `check-config` checks besides the settings.

use super::*;
use bellwether_config::testing::load;

const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";

#[test]
fn check_config_reads_the_keys_that_the_file_names() {
    let dir = tempfile::tempdir().unwrap();
    let [keys, config] = ["keys", "conf"].map(|name| dir.path().join(name));
    std::fs::write(&config, format!("encrypt-file = {}\n", keys.display())).unwrap();
    let check = || {
        let mut out = Vec::new();
        let action = Invocation::CheckConfig(Some(config.clone()));
        let (_, messages) = run_command(action, &world(&[]), &mut out);
        String::from_utf8(out).unwrap() + &messages
    };
    assert!(check().contains("keys: cannot be read: No such file"), "{}", check());
    std::fs::write(&keys, KEY).unwrap();
    for (mode, said) in [(0o644, "to fix it: chmod 600"), (0o600, "conf: OK")] {
        std::fs::set_permissions(&keys, std::os::unix::fs::PermissionsExt::from_mode(mode))
            .unwrap();
        assert!(check().contains(said), "{}", check());
    }
}

#[test]
fn the_users_and_groups_in_all_lines_of_a_policy_are_looked_up() {
    for (line, error) in [
        ("users = alice, group:ops", None),
        ("users = group:alice", Some("there is no group \"alice\" on this host")),
        ("secret = a credential:a alice group:ops", None),
        ("secret = a credential:a alice alcie", Some("there is no user \"alcie\" on this host")),
        ("secret = a credential:a group:opps", Some("there is no group \"opps\" on this host")),
    ] {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("agent-user = nobody\ndefault-user = alice\n{line}"))
            .unwrap();
        let check = Invocation::CheckConfig(Some(file.path().into()));
        let (_, said) = run_command(check, &world(&[]), &mut Vec::new());
        assert!(said.contains("there is no") == error.is_some(), "{line}: {said}");
        assert!(said.contains(error.unwrap_or_default()), "{line}: {said}");
    }
}

#[test]
fn an_account_that_is_not_found_fails_the_check_but_not_the_start() {
    for (role, error) in [
        ("user:bob write", "there is no user \"bob\" on this host"),
        ("group:alice write", "there is no group \"alice\" on this host"),
        ("group:ldap write", "cannot look up the group \"ldap\": timed out"),
    ] {
        assert!(load(&["--socket-role", role], &[]).is_ok(), "{role}");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("socket-role = user:5 read, group:ops run, {role}")).unwrap();
        let check = Invocation::CheckConfig(Some(file.path().into()));
        let (code, said) = run_command(check, &world(&[]), &mut Vec::new());
        assert_eq!((code, said.matches("socket-role").count()), (USAGE.into(), 1), "{said}");
        assert!(said.contains(error), "{said}");
    }
}
