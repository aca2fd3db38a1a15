//! From all that is given to the settings of an agent.

use super::*;
use crate::{file, load};
use bellwether_agent::Guests;
use bellwether_api::{HostRule, Role, SocketRole};
use bellwether_base::ident;
use bellwether_base::rng::Rng;
use bellwether_job::{NotificationRule, RunOn};
use bellwether_node::Level;
use bellwether_notification::NotificationSettings;
use bellwether_settings as settings;
use bellwether_settings::Settings;
use bellwether_settings::types::{Setting, Support};
use std::assert_matches;
use std::io::Write;
use std::time::Duration;

/// A file that is gone with the value, and its path.
fn file(text: &str) -> (tempfile::NamedTempFile, String) {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    let path = file.path().to_str().unwrap().to_owned();
    (file, path)
}

fn default_notifications(node_name: &str) -> NotificationSettings {
    let rule =
        NotificationRule { remind: Some(Duration::from_hours(24)), ..NotificationRule::default() };
    NotificationSettings {
        node_name: node_name.into(),
        rules: vec![rule.into_fallback("root")],
        reminds: true,
        ..NotificationSettings::default()
    }
}

#[test]
#[allow(clippy::needless_update, reason = "a new setting need not be listed here")]
fn nothing_given_is_a_node_on_loopback() {
    let settings = load(&[], &[]).unwrap();
    assert_eq!(
        settings,
        AgentSettings {
            values: Settings {
                data_dir: "./bellwether.data".into(),
                socket: None,
                token_file: None,
                timezone: None,
                default_run_on: RunOn::Any,
                log_level: Level::Info,
                log_format: "text".into(),
                running_max: 4_096,
                connections_max: 4_096,
                snapshot_bytes: None,
                ballast_bytes: 16 << 20,
                spool_bytes: None,
                spool_dir: None,
                has_own_launcher: true,
                metrics_jobs: 1_000,
                metrics_dkron: false,
                ..Settings::default()
            },
            http_addrs: vec!["127.0.0.1:8080".parse().unwrap()],
            tls: None,
            hosts: HostRule::default(),
            guests: Guests::default(),
            access_rules: Vec::new(),
            node_name: "alpha.example".into(),
            is_named_by_host: true,
            tags: Vec::new(),
            job_env: Vec::new(),
            stops_jobs: false,
            leave_timeout: Duration::from_secs(15),
            notifications: default_notifications("alpha.example"),
            mail_password_file: None,
            peers: None,
            warnings: Vec::new(),
        }
    );
}

#[test]
#[allow(clippy::needless_update, reason = "a new setting need not be listed here")]
fn everything_given_arrives() {
    let (_file, path) = file(
        "data-dir = /data\nnode-name = beta\ntag = z=1, a=2\ntag = m=\ntimezone = Europe/Paris\n\
         log-level = debug\nlog-format = json\nmax-running = 7\nmax-connections = 9\n\
         snapshot-after = 1MiB\nleave-timeout = 1m\nballast = 0\nspool-bytes = 64MiB\n\
         spool-dir = /spool\n\
         http-host = B.example, a.example\n\
         cors-origin = https://D.example:443, http://c.example:81, https://d.example\n\
         http-addr = 127.0.0.1:0, 127.0.0.1:0\nhttp-addr = [::1]:5\nserver = true\n\
         default-run-on = any\nmetrics-jobs = 0\nmetrics-dkron = true\n",
    );
    let settings = load(&["--config", &path], &[]).unwrap();
    let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    assert_eq!(
        settings,
        AgentSettings {
            values: Settings {
                data_dir: "/data".into(),
                socket: None,
                token_file: None,
                timezone: Some("Europe/Paris".into()),
                default_run_on: RunOn::Any,
                log_level: Level::Debug,
                log_format: "json".into(),
                running_max: 7,
                connections_max: 9,
                snapshot_bytes: Some(1 << 20),
                ballast_bytes: 0,
                spool_bytes: Some(64 << 20),
                spool_dir: Some("/spool".into()),
                has_own_launcher: true,
                metrics_jobs: 0,
                metrics_dkron: true,
                server: Some(true),
                leave_timeout: Some(Duration::from_mins(1)),
                ..Settings::default()
            },
            http_addrs: ["127.0.0.1:0", "127.0.0.1:0", "[::1]:5"]
                .map(|a| a.parse().unwrap())
                .into(),
            hosts: HostRule {
                names: ["a.example", "b.example"].map(String::from).into(),
                origins: ["http://c.example:81", "https://d.example"].map(String::from).into(),
                is_https: false,
            },
            tls: None,
            guests: Guests::default(),
            access_rules: ["https://D.example:443", "http://c.example:81", "https://d.example"]
                .map(|origin| bellwether_scheduler::audit::AccessRule::new("cors-origin", origin))
                .into(),
            node_name: "beta".into(),
            is_named_by_host: false,
            tags: vec![pair("a", "2"), pair("m", ""), pair("z", "1")],
            job_env: Vec::new(),
            stops_jobs: false,
            leave_timeout: Duration::from_mins(1),
            notifications: default_notifications("beta"),
            mail_password_file: None,
            peers: None,
            warnings: Vec::new(),
        }
    );
    assert_eq!(load::load_file(Path::new(&path), &world(&[])), Ok(settings));
}

#[test]
fn flags_win_over_variables_over_the_file_over_the_default() {
    let (_file, path) = file("node-name = of-file\ntag = f=1\ntag = g=1\n");
    let config: &[&str] = &["--config", &path];
    let flags: &[&str] = &["--node-name", "of-flag", "--tag", "x=1", "--tag", "y=1"];
    let variables: &[(&str, &str)] = &[
        ("BELLWETHER_NODE_NAME", "of-variable"),
        ("BELLWETHER_TAG", "v=1,w=1"),
        ("BELLWETHER_MAX_RUNNING", ""),
    ];
    for (file, variable, flag, name, keys) in [
        (false, false, false, "alpha.example", ""),
        (true, false, false, "of-file", "fg"),
        (false, true, false, "of-variable", "vw"),
        (true, true, false, "of-variable", "vw"),
        (true, false, true, "of-flag", "xy"),
        (false, true, true, "of-flag", "xy"),
        (true, true, true, "of-flag", "xy"),
    ] {
        let mut line = Vec::new();
        line.extend(if file { config } else { &[] });
        line.extend(if flag { flags } else { &[] });
        let settings = load(&line, if variable { variables } else { &[] }).unwrap();
        assert_eq!(settings.node_name, name);
        let got: String = settings.tags.iter().map(|(key, _)| key.as_str()).collect();
        assert_eq!(got, keys);
        assert_eq!(settings.warnings, [""; 0]);
    }
    let named = load(&[], &[("BELLWETHER_CONFIG", &path)]).unwrap();
    assert_eq!(named.node_name, "of-file");
    let named = load(config, &[("BELLWETHER_CONFIG", "/nowhere")]).unwrap();
    assert_eq!(named.node_name, "of-file");
}

#[test]
fn a_value_that_loses_is_checked_all_the_same() {
    let (_file, path) = file("\nmax-running = none\nlog-level = x\n");
    let line = ["--config", &path, "--max-running", "0"];
    let errors = load(&line, &[("BELLWETHER_MAX_RUNNING", "many")]).unwrap_err();
    assert_eq!(
        errors,
        [
            "--max-running: is out of range (1-10000)".to_owned(),
            "BELLWETHER_MAX_RUNNING: is not an integer (1-10000)".to_owned(),
            format!("{path}:2:15: max-running: is not an integer (1-10000)"),
            format!("{path}:3:13: log-level: must be one of error, warn, info, debug"),
        ]
    );
}

#[test]
fn one_of_several_values_is_named_at_its_own_place() {
    let (_file, path) = file("tag = a=1,  b, c=1\n");
    let errors = load(&["--config", &path], &[]).unwrap_err();
    assert_eq!(errors, [format!("{path}:1:13: tag: has no \"=\"; write KEY=VALUE")]);
}

#[test]
fn the_options_of_dkron_for_its_tags_give_the_same_tags() {
    let dkron = load(&["--datacenter", "paris", "--region", "eu"], &[]).unwrap();
    assert_eq!(dkron.tags, load(&["--tag", "region=eu", "--tag", "dc=paris"], &[]).unwrap().tags);
    let errors = load(&["--tag", "dc=rome", "--datacenter", "paris"], &[]).unwrap_err();
    assert_eq!(errors, ["--datacenter: the key \"dc\" is given twice"]);
}

#[test]
fn an_agent_started_by_a_job_does_not_take_the_name_of_the_jobs_node() {
    let name = ("BELLWETHER_NODE_NAME", "outer");
    let run = ("BELLWETHER_EXECUTION_ID", "9-outer-1");
    assert_eq!(load(&[], &[name]).unwrap().node_name, "outer");
    assert_ne!(load(&[], &[name, run]).unwrap().node_name, "outer");
}

#[test]
fn unknown_variables_are_warned_of() {
    for (name, warning) in [
        ("BELLWETHER_TEST", None),
        ("BELLWETHER_JOB_NAME", None),
        ("BELLWETHER_OUTPUT_FILE", None),
        ("BELLWETHER_SUCCESS_CODES", None),
        ("BELLWETHER_SKIP_CODES", None),
        ("BELLWETHER_PARENT_SCHEDULED_FOR", None),
        ("BELLWETHER_PARAM_DAY", None),
        ("BELLWETHER_TRIGGER", None),
        ("bellwether_node_name", None),
        (
            "DKRON_TAGS",
            Some("DKRON_TAGS: has no effect; set BELLWETHER_TAG, or tag in the configuration file"),
        ),
        (
            "DKRON_WEBHOOK_ENDPOINT",
            Some(
                "DKRON_WEBHOOK_ENDPOINT: has no effect; set BELLWETHER_WEBHOOK_ENDPOINT, or \
                 webhook-endpoint in the configuration file",
            ),
        ),
        ("DKRON_UI", Some("DKRON_UI: has no effect: the dashboard is always there")),
        ("DKRON_A\nB", Some("DKRON_A\\nB: has no effect: variables of Dkron are not read")),
        (
            "BELLWETHER_NODENAME",
            Some("BELLWETHER_NODENAME: is not a setting; did you mean BELLWETHER_NODE_NAME?"),
        ),
        (
            "BELLWETHER_max_running",
            Some("BELLWETHER_max_running: is not a setting; did you mean BELLWETHER_MAX_RUNNING?"),
        ),
        (
            "BELLWETHER_NODE",
            Some("BELLWETHER_NODE: is not a setting; did you mean BELLWETHER_NODE_NAME?"),
        ),
        ("BELLWETHER_WINGS", Some("BELLWETHER_WINGS: is not a setting")),
        ("BELLWETHER_A\nB", Some("BELLWETHER_A\\nB: is not a setting")),
        ("BELLWETHER_UI", Some("BELLWETHER_UI: has no effect: the dashboard is always there")),
    ] {
        let settings = load(&[], &[(name, "true")]).unwrap();
        assert_eq!(settings.warnings, warning.into_iter().collect::<Vec<_>>(), "{name}");
    }
}

#[test]
fn every_name_of_dkron_works_or_warns_or_is_refused() {
    for setting in settings::all().filter(|setting| setting.status != Support::Works) {
        let result = load(&[&format!("--{}=1", setting.name)], &[]);
        check_dkron(setting, result);
    }
}

fn check_dkron(setting: &Setting, result: Result<AgentSettings, Vec<String>>) {
    let name = setting.name;
    match setting.status {
        Support::Works => assert_eq!(result.unwrap().warnings, [""; 0]),
        Support::Ignored(why) => {
            let warning = format!("--{name}: has no effect: {why}");
            assert_eq!(result.unwrap().warnings, [warning]);
        }
        Support::Refused(why) => {
            assert_eq!(result.unwrap_err(), [format!("--{name}: is rejected: {why}")]);
        }
    }
}

#[test]
fn a_retired_setting_only_warns_wherever_it_is_given() {
    for (name, value, variable) in [
        ("follow-cron", "true", "BELLWETHER_FOLLOW_CRON"),
        ("old-handshake", "accept", "BELLWETHER_OLD_HANDSHAKE"),
    ] {
        let (_file, path) = file(&format!("{name} = {value}\n"));
        for (loaded, place) in [
            (load(&[&format!("--{name}={value}")], &[]), name),
            (load(&[], &[(variable, value)]), variable),
            (load(&["--config", &path], &[]), name),
        ] {
            let loaded = loaded.unwrap();
            let end = format!("{place}: has no effect: this setting no longer exists; remove it");
            assert_matches!(&loaded.warnings[..], [only] if only.ends_with(&end));
            assert_eq!(loaded.values, Settings::default());
        }
        assert!(settings::documented().all(|setting| setting.name != name));
    }
}

#[test]
fn an_effectless_setting_is_warned_of_once_for_each_place() {
    let warnings = load(&["--profile=a", "--profile=b"], &[]).unwrap().warnings;
    assert_eq!(warnings.len(), 1);
}

#[test]
fn a_port_alone_is_loopback_unless_anyone_may_call() {
    let any = "has the role write, without a password";
    for (flags, addresses, warnings) in [
        (
            &["--http-addr", ":9"][..],
            "127.0.0.1:9",
            vec![
                "--http-addr: listens on 127.0.0.1:9 only, because neither token-file nor \
                 anonymous is set; write 127.0.0.1:9 to say so"
                    .to_owned(),
            ],
        ),
        (
            &["--http-addr", ":9", "--anonymous", "write"],
            "0.0.0.0:9",
            vec![format!("anonymous: anyone who reaches 0.0.0.0:9 {any}")],
        ),
        (
            &["--anonymous", "write"],
            "127.0.0.1:8080",
            vec![format!("anonymous: every user of this host who reaches 127.0.0.1:8080 {any}")],
        ),
        (
            &[
                "--anonymous",
                "write",
                "--http-addr",
                "192.0.2.1:9",
                "--http-addr",
                "[2001:db8::1]:9",
            ],
            "192.0.2.1:9 [2001:db8::1]:9",
            vec![
                format!("anonymous: anyone who reaches 192.0.2.1:9 {any}"),
                format!("anonymous: anyone who reaches [2001:db8::1]:9 {any}"),
            ],
        ),
        (&["--http-addr", "127.8.8.8:9"], "127.8.8.8:9", vec![]),
        (&["--http-addr", "[::ffff:127.0.0.1]:9"], "[::ffff:127.0.0.1]:9", vec![]),
        (&["--anonymous", "none", "--http-addr", "localhost:9"], "127.0.0.1:9", vec![]),
    ] {
        let settings = load(flags, &[]).unwrap();
        let got: Vec<String> = settings.http_addrs.iter().map(ToString::to_string).collect();
        assert_eq!(got.join(" "), addresses, "{flags:?}");
        assert_eq!(settings.warnings, warnings, "{flags:?}");
        let role = flags.contains(&"write").then_some(Role::Write);
        assert_eq!(settings.guests.anonymous, role, "{flags:?}");
    }
}

#[test]
fn with_tokens_an_address_may_be_open_and_one_warning_says_that_they_are_not_encrypted() {
    let clear = |address: &str| {
        format!(
            "--token-file: tokens travel to {address} in clear text; unless you trust the network, \
             set cert-file and key-file"
        )
    };
    for (flags, addresses, warnings) in [
        (&["--http-addr", ":9"][..], "0.0.0.0:9", vec![clear("0.0.0.0:9")]),
        (&[], "127.0.0.1:8080", vec![]),
        (
            &["--http-addr", "127.0.0.1:9,192.0.2.1:9,[2001:db8::1]:9"],
            "127.0.0.1:9 192.0.2.1:9 [2001:db8::1]:9",
            vec![clear("192.0.2.1:9")],
        ),
        (
            &["--socket", "/run/a.sock"],
            "",
            vec!["--token-file: has no effect without http-addr".to_owned()],
        ),
    ] {
        let flags = [&["--token-file", "/t"], flags].concat();
        let settings = load(&flags, &[]).unwrap();
        let got: Vec<String> = settings.http_addrs.iter().map(ToString::to_string).collect();
        assert_eq!((got.join(" ").as_str(), settings.warnings), (addresses, warnings), "{flags:?}");
        assert_eq!(settings.values.token_file.as_deref(), Some(Path::new("/t")));
    }
    let both = load(&["--token-file", "/t", "--anonymous", "read"], &[]).unwrap_err();
    let why = "every request over TCP needs a token then, so anonymous must not be set";
    assert_eq!(both, [format!("--token-file: {why}")]);
    assert!(load(&["--token-file", "/t", "--anonymous", "none"], &[]).is_ok());
}

#[test]
fn an_address_for_others_is_refused_with_the_lines_that_would_work() {
    let text = |place: &str, address: &str, [local, tokens, open]: [&str; 3]| {
        let start = "can be reached from other hosts, and no authentication is configured";
        format!(
            "{place}: {address} {start}; this would work:\n    {local}\n        to serve this host \
             only, or\n    {tokens}\n        in addition, with a line that bellwether keygen token \
             made for each caller, or\n    {open}\n        in addition, to let anyone change and \
             run jobs"
        )
    };
    let flags =
        ["--http-addr 127.0.0.1:9", "--token-file /etc/bellwether/tokens", "--anonymous write"];
    let (_file, path) = file("http-addr = 0.0.0.0:9");
    let place = format!("{path}:1:13: http-addr");
    let none: &[(&str, &str)] = &[];
    for (given, variables, error) in [
        (&["--http-addr", "0.0.0.0:9"], none, text("--http-addr", "0.0.0.0:9", flags)),
        (&["--http-addr", "[::]:9"], none, text("--http-addr", "[::]:9", flags)),
        (
            &["--anonymous", "none"],
            &[("BELLWETHER_HTTP_ADDR", "192.0.2.1:9")],
            text(
                "BELLWETHER_HTTP_ADDR",
                "192.0.2.1:9",
                [
                    "BELLWETHER_HTTP_ADDR=127.0.0.1:9",
                    "BELLWETHER_TOKEN_FILE=/etc/bellwether/tokens",
                    "BELLWETHER_ANONYMOUS=write",
                ],
            ),
        ),
        (
            &["--config", &path],
            none,
            text(
                &place,
                "0.0.0.0:9",
                [
                    "http-addr = 127.0.0.1:9",
                    "token-file = /etc/bellwether/tokens",
                    "anonymous = write",
                ],
            ),
        ),
    ] {
        assert_eq!(load(given, variables), Err(vec![error]));
    }
    // Whose setting could not be read is told that, and no more.
    for (name, value, error) in [
        ("--anonymous", "all", "must be one of none, read, run, write, admin"),
        ("--token-file", "", "must not be empty"),
    ] {
        let errors = load(&["--http-addr", "0.0.0.0:9", name, value], &[]).unwrap_err();
        assert_eq!(errors, [format!("{name}: {error}")]);
    }
}

#[test]
fn other_wrong_settings_are_refused() {
    let many = |count: usize| {
        let addresses: Vec<String> = (1..=count).map(|port| format!("[::1]:{port}")).collect();
        addresses.join(",")
    };
    assert!(load(&["--http-addr", &many(16)], &[]).is_ok());
    for (flags, error) in [
        (["--http-addr", &many(17)], "--http-addr: has more than 16 values"),
        (["--http-addr", "[::1]:1, [::1]:1"], "--http-addr: [::1]:1 is given twice"),
        (["--tag", "a=1,a=2"], "--tag: the key \"a\" is given twice"),
        (["--tag", "a=1,"], "--tag: has no \"=\"; write KEY=VALUE"),
        (["--timezone", "Mars/Olympus"], "--timezone: is not a time zone of this system"),
        (
            ["--config", "/nowhere"],
            "/nowhere: cannot be read: No such file or directory (os error 2)",
        ),
        (["--config", "/"], "/: cannot be read: Is a directory (os error 21)"),
        (["--config", ""], "--config: must not be empty"),
    ] {
        assert_eq!(load(&flags, &[]).unwrap_err(), [error], "{flags:?}");
    }
}

#[test]
fn paths_that_only_a_shell_expands_are_refused_with_the_path_to_write() {
    let whole = "the absolute path";
    let variables = [("HOME", "/home/ann"), ("USER", "ann")];
    for (path, wanted) in [
        ("~/bw", "/home/ann/bw"),
        ("~", "/home/ann"),
        ("$HOME/bw", "/home/ann/bw"),
        ("${HOME}/bw", "/home/ann/bw"),
        ("/srv/$USER/bw", "/srv/ann/bw"),
        ("~bob/bw", whole),
        ("$DATA/bw", whole),
        ("${HOME:-/root}/bw", whole),
        ("$(pwd)/bw", whole),
        ("%h/bw", whole),
        ("/srv/{{ name }}", whole),
    ] {
        let error = format!("is not expanded here; write {wanted}");
        for name in ["data-dir", "encrypt-file", "server-key", "worker-key"] {
            let flag = format!("--{name}={path}");
            let errors = load(&[&flag], &variables).unwrap_err();
            assert_eq!(errors, [format!("--{name}: {error}")]);
            let (_file, config) = file(&format!("{name} = {path}"));
            let errors = load(&["--config", &config], &variables).unwrap_err();
            let column = name.len() + 4;
            assert_eq!(errors, [format!("{config}:1:{column}: {name}: {error}")]);
        }
        let errors = load(&["--config", path], &variables).unwrap_err();
        assert!(errors.contains(&format!("--config: {error}")), "{errors:?}");
    }
    for path in ["/srv/a~b", "bw~", "/srv/$", "/srv/5$", "/srv/100%", "./~"] {
        assert!(load(&["--data-dir", path], &variables).is_ok(), "{path}");
    }
}

#[test]
fn invisible_characters_in_values_are_named() {
    for (flag, text, what) in [
        ("--data-dir", "/srv\u{200b}/bw", "'\\u{200b}'"),
        ("--data-dir", "/srv/my\u{a0}data", "'\\u{a0}'"),
        ("--leave-timeout", "15s\u{200b}", "'\\u{200b}'"),
        ("--max-running", "\u{feff}5", "'\\u{feff}'"),
        ("--tag", "city=a\u{202e}b", "'\\u{202e}'"),
    ] {
        let errors = load(&[flag, text], &[]).unwrap_err();
        assert!(errors[0].contains(what), "{errors:?}");
    }
}

#[test]
fn a_default_file_that_cannot_be_read_is_no_missing_one() {
    let mut world = world(&[]);
    world.read_file = |_, _| Err(io::ErrorKind::PermissionDenied.into());
    let errors = load::load(Vec::new(), &world).unwrap_err();
    let error = "/etc/bellwether/bellwether.conf: cannot be read: permission denied";
    assert_eq!(errors, [error]);
}

#[test]
fn any_host_name_becomes_a_name() {
    let name = |hostname: &str| {
        let world = World { hostname: hostname.into(), ..world(&[]) };
        load::load(Vec::new(), &world).unwrap().node_name
    };
    for (hostname, expected) in [
        ("alpha", "alpha"),
        ("a b/c", "a-b-c"),
        ("..-x", "x"),
        ("é", "node"),
        ("", "node"),
        ("(none)", "none-"),
    ] {
        assert_eq!(name(hostname), expected);
    }
    assert_eq!(name(&"x".repeat(200)).len(), ident::NAME_MAX_BYTES);
    for seed in 0..500 {
        let mut rng = Rng::new(seed);
        let hostname: String =
            (0..rng.below(200)).map(|_| char::from(rng.below(256) as u8)).collect();
        assert_eq!(ident::check_name(&name(&hostname)), Ok(()), "seed {seed}");
    }
}

#[test]
fn in_a_container_jobs_end_with_the_agent() {
    let seconds = Duration::from_secs;
    for (is_first_process, flags, stops_jobs, leave_timeout) in [
        (false, &[][..], false, 15),
        (true, &[], true, 8),
        (true, &["--stop-jobs=false", "--leave-timeout", "20s"], false, 20),
        (false, &["--stop-jobs"], true, 15),
    ] {
        let world = World { is_first_process, ..world(&[]) };
        let settings = load_in(flags, &world).unwrap();
        let found = (settings.stops_jobs, settings.leave_timeout);
        assert_eq!(found, (stops_jobs, seconds(leave_timeout)), "{is_first_process} {flags:?}");
    }
}

#[test]
fn the_roles_behind_a_proxy_need_its_one_user() {
    for (users, role, error) in [
        ("user:web proxy", "group:a b run jobs=a* jobs=b user=c", ""),
        ("user:web proxy, user:www proxy", "group:a run", "only one user can have the role proxy"),
        ("user:web read", "group:a run", "requires the user of the proxy"),
        ("user:web proxy", "group:a own", "the role must be one of read,"),
        ("user:web proxy", "group:a admin jobs=a", "cannot be limited to some jobs"),
        ("user:web proxy", "group:a run jobs=a,b", "is not WHO ROLE"),
        ("user:web proxy", "group:a run job=a", "has an option that is neither jobs= nor"),
        ("user:web proxy", "group:a run user=a user=b", "nor the only user="),
        ("user:web proxy", "group:a run jobs=", "jobs must be names of jobs"),
        ("user:web proxy", "ops run", "neither user:NAME nor group:NAME"),
    ] {
        let errors = load(&["--socket-role", users, "--proxy-role", role], &[]).err();
        let errors = errors.unwrap_or_default();
        assert_eq!(errors.len(), usize::from(!error.is_empty()), "{role}: {errors:?}");
        assert!(errors.concat().contains(error), "{role}: {errors:?}");
    }
}

#[test]
fn the_socket_replaces_the_default_address_and_serves_whom_the_roles_name() {
    let settings = load(
        &["--socket", "/run/a.sock", "--socket-role", "user:alice write, group:domain admins  run"],
        &[],
    );
    let settings = settings.unwrap();
    assert_eq!(settings.http_addrs, []);
    assert_eq!(settings.values.socket.as_deref(), Some(Path::new("/run/a.sock")));
    let roles = [
        (Account::User("alice".into()), SocketRole::All(Role::Write)),
        (Account::Group("domain admins".into()), SocketRole::All(Role::Run)),
    ];
    assert_eq!(settings.guests.of_socket, roles);
    let both = load(&["--socket", "/run/a.sock", "--http-addr", "127.0.0.1:9"], &[]).unwrap();
    assert_eq!(both.http_addrs.len(), 1);
    for (role, error) in [
        ("alice write", "begins with neither user:NAME nor group:NAME"),
        ("user: write", "begins with neither user:NAME nor group:NAME"),
        ("user:alice", "is not WHO ROLE, as in user:alice write"),
        ("user:alice none", "the role must be one of own, read, audit, run, write, admin, proxy"),
        ("user:root proxy", "the proxy must be one user, and not root; \"user:root\" is not"),
        ("group:web proxy", "the proxy must be one user, and not root; \"group:web\" is not"),
        ("user:web proxy", "the role proxy requires proxy-role"),
    ] {
        let refused = load(&["--socket-role", role], &[]).unwrap_err();
        assert_eq!(refused, [format!("--socket-role: {error}")], "{role}");
    }
}

#[test]
fn a_configuration_file_of_dkron_gets_one_error_that_names_its_format() {
    for (text, error) in [
        ("---\n# a = b\nserver: true\nencrypt: a2V5==\ntags:\n  dc: a\njoin:\n- x=y\n", "is YAML"),
        ("\u{feff}mail-payload: |\r\n  a = b\r\n", "is YAML"),
        ("{\n  \"server\": true\n}\n", "is JSON"),
        ("bootstrap-expect: 3\n", "KEY=VALUE. The translation is:\n    bootstrap-expect = 3"),
        ("tag = a=b\nserver: true\n", ":2:1: server: has no \"=\""),
    ] {
        let (_, errors) = file::parse("f", text.as_bytes());
        assert!(errors.len() == 1 && errors[0].text.contains(error), "{errors:?}");
    }
}

#[test]
fn the_file_of_dkron_is_named_if_the_agent_has_none() {
    let mut world = world(&[]);
    world.read_file = |path, _| match path.to_str() {
        Some("/etc/dkron/dkron.yml" | "own.conf") => Ok(Vec::new()),
        _ => Err(io::ErrorKind::NotFound.into()),
    };
    let warnings = load_in(&[], &world).unwrap().warnings;
    assert!(warnings[0].starts_with("/etc/dkron/dkron.yml: is not read; "), "{warnings:?}");
    assert_eq!(load_in(&["--config=own.conf"], &world).unwrap().warnings, [""; 0]);
}
