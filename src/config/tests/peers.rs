//! How a node meets others, by its settings.

use super::*;
use bellwether_agent::{Birth, KeyFiles, KeySource, PeerSettings, Secret};

const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";

/// The peers of `bellwether agent FLAGS`, flags with blanks between, and the warnings.
fn peers(flags: &str) -> Result<(Option<PeerSettings>, Vec<String>), Vec<String>> {
    let flags: Vec<&str> = flags.split_whitespace().collect();
    load(&flags, &[]).map(|settings| (settings.peers, settings.warnings))
}

/// `BIND ADVERTISE JOIN,... EXPECT ROLE`, as rows show it.
fn shown(peers: &PeerSettings) -> String {
    let or_none = |text: String| if text.is_empty() { "-".into() } else { text };
    let join: Vec<String> = peers.join.iter().map(ToString::to_string).collect();
    let role = match (peers.server, peers.work) {
        (true, true) => "server",
        (true, false) => "witness",
        (false, _) => "worker",
    };
    let advertised = or_none(peers.advertise.map_or_else(String::new, |at| at.to_string()));
    format!("{} {advertised} {} {} {role}", peers.bind, or_none(join.join(",")), peers.expect)
}

#[test]
fn a_node_meets_others_only_if_a_setting_asks_for_them() {
    for flags in [
        "",
        "--server",
        "--server --bootstrap-expect=1",
        "--bootstrap-expect=0 --work --insecure",
        "--retry-max 3 --rpc-port 6868",
    ] {
        assert_eq!(peers(flags).unwrap().0, None, "{flags}");
    }
    let any = "0.0.0.0:8946";
    for (flags, wanted) in [
        ("--join 127.0.0.1", "127.0.0.1:8946 - 127.0.0.1:8946 0 worker"),
        ("--join 127.0.0.1 --server", "127.0.0.1:8946 - 127.0.0.1:8946 0 server"),
        ("--bootstrap-expect 3", "127.0.0.1:8946 - - 3 server"),
        ("--bootstrap-expect 3 --join localhost:1", "127.0.0.1:8946 - 127.0.0.1:1 3 server"),
        ("--bind-addr 127.0.0.1:0", "127.0.0.1:0 - - 0 server"),
        ("--bind-addr ::1 --work=false", "[::1]:8946 - - 0 witness"),
        (
            "--join 127.0.0.1:1,127.0.0.1:2 --retry-join 127.0.0.1:2 --retry-join [::1]",
            "127.0.0.1:8946 - 127.0.0.1:1,127.0.0.1:2,[::1]:8946 0 worker",
        ),
        (
            "--bind-addr 192.0.2.1 --join 192.0.2.2 --encrypt-file k",
            "192.0.2.1:8946 - 192.0.2.2:8946 0 worker",
        ),
        (
            "--bind-addr :7 --advertise-addr 192.0.2.1 --insecure",
            "0.0.0.0:7 192.0.2.1:0 - 0 server",
        ),
        (
            "--bind-addr 192.0.2.1 --join db1.example,DB2:7 --encrypt-file k",
            "192.0.2.1:8946 - db1.example:8946,db2:7 0 worker",
        ),
        ("--advertise-addr fd00::5 --insecure", "[::]:8946 [fd00::5]:0 - 0 server"),
        ("--bind-addr :7 --advertise-addr fd00::5 --insecure", "[::]:7 [fd00::5]:0 - 0 server"),
        ("--advertise-addr 192.0.2.1:9 --encrypt-file k", &format!("{any} 192.0.2.1:9 - 0 server")),
    ] {
        let found = peers(flags).unwrap_or_else(|why| panic!("{flags}: {why:?}")).0;
        assert_eq!(found.as_ref().map(shown).as_deref(), Some(wanted), "{flags}");
    }
}

#[test]
fn keys_come_from_files_or_the_one_setting() {
    let file = |name: &str| Some(KeySource::File(name.into()));
    let given = Some(KeySource::Setting(Secret(KEY.into())));
    let encrypt = format!("--encrypt {KEY}");
    for (flags, gossip, server, worker) in [
        ("--encrypt-file a", file("a"), None, None),
        ("--encrypt-file a --server-key b", file("a"), Some("b"), None),
        ("--encrypt-file a --worker-key c --join 127.0.0.1", file("a"), None, Some("c")),
        (&encrypt, given, None, None),
    ] {
        let keys = peers(flags).unwrap().0.unwrap().keys;
        let server = server.map(Into::into);
        let worker = worker.map(Into::into);
        assert_eq!(keys, KeyFiles { gossip, server, worker }, "{flags}");
    }
}

#[test]
fn what_is_risky_is_warned_of() {
    let none: &[&str] = &[];
    for (flags, warnings) in [
        ("--bootstrap-expect 3", none),
        ("--encrypt-file k --bind-addr 192.0.2.1 --insecure", none),
        (
            "--bootstrap-expect 2",
            &["bootstrap-expect: a cluster of two servers starts no jobs while"],
        ),
        (&format!("--encrypt {KEY}"), &["--encrypt: every user of this host can read the key"]),
        (
            "--bind-addr 192.0.2.1 --insecure",
            &["insecure: anyone who reaches 192.0.2.1:8946 can run any command on every node"],
        ),
        (
            "--retry-interval 1s",
            &["--retry-interval: has no effect: the agent tries to join until"],
        ),
    ] {
        let found = peers(flags).unwrap().1;
        assert_eq!(found.len(), warnings.len(), "{flags}: {found:?}");
        let all = found.iter().zip(warnings).all(|(found, start)| found.starts_with(start));
        assert!(all, "{flags}: {found:?}");
        assert!(!found.concat().contains(KEY), "{found:?}");
    }
    let in_file = load(&[], &[("BELLWETHER_ENCRYPT", KEY)]).unwrap();
    assert_eq!(in_file.warnings, [""; 0]);
    assert!(!format!("{in_file:?}").contains(KEY));
}

#[test]
fn settings_that_cannot_be_meant_are_refused() {
    let name = "is not an address, and names are not looked up; write ADDRESS or ADDRESS:PORT";
    let neither = "is neither the address nor the name of a node; write it as 192.0.2.1:8946 or";
    for (flags, setting, why) in [
        ("--retry-join provider=aws", "--retry-join", neither),
        ("--join 1.2.3.4:99999", "--join", neither),
        ("--join 1.2.3", "--join", neither),
        ("--join 8946", "--join", neither),
        ("--join node1:", "--join", neither),
        ("--join node1:0", "--join", neither),
        ("--join node1:99999", "--join", neither),
        ("--join http://node1", "--join", neither),
        ("--join [node1]", "--join", neither),
        ("--bind-addr=node1", "--bind-addr", name),
        ("--bind-addr=", "--bind-addr", name),
        ("--bind-addr={{GetPrivateIP}}:8946", "--bind-addr", name),
        ("--join :8946", "--join", "is not the address of one node"),
        ("--join 127.0.0.1:0", "--join", "is not the address of one node"),
        ("--join 0.0.0.0", "--join", "is not the address of one node"),
        ("--bootstrap-expect 8", "--bootstrap-expect", "is out of range (0-7)"),
        ("--bootstrap-expect 3 --server=false", "--server", "only servers create a cluster"),
        (
            "--server=false",
            "--server",
            "a worker needs a cluster; this would work:\n    --join ADD",
        ),
        ("--join ::1 --work=false", "--join", "a worker with work = false would do nothing"),
        (
            "--bind-addr 0.0.0.0 --insecure",
            "--bind-addr",
            "0.0.0.0:8946 means all addresses of this",
        ),
        (
            "--advertise-addr :1 --encrypt-file k",
            "--advertise-addr",
            "must be one address at which others",
        ),
        ("--join 192.0.2.1", "--join", "192.0.2.1:8946 is not on loopback, and could not reach"),
        ("--server-key f", "--server-key", "it does not protect the messages of all nodes; this"),
        ("--worker-key f --encrypt-file k", "--worker-key", "a server has a server-key"),
        ("--join ::1 --server-key f --encrypt-file k", "--server-key", "a worker has a worker-key"),
        ("--encrypt AAAA", "--encrypt", "a key has 16, 24 or 32 bytes, but this one has 3"),
        (&format!("--encrypt-file k --encrypt {KEY}"), "--encrypt", "is given beside encrypt-file"),
    ] {
        let errors = peers(flags).unwrap_err();
        assert_eq!(errors.len(), 1, "{flags}: {errors:?}");
        let text = errors[0].strip_prefix(&format!("{setting}: "));
        assert!(text.is_some_and(|text| text.contains(why)), "{flags}: {errors:?}");
    }
}

#[test]
fn an_address_for_others_needs_a_key_and_is_told_how() {
    let start = "192.0.2.1:8946 can be reached from other hosts, and without a key anyone can \
                 join; this would work:";
    let lines = |file: &str, local: &str, open: &str| {
        format!(
            "{start}\n    {file}\n        in addition, with a key that bellwether keygen made, on \
             each node, or\n    {local}\n        to meet nodes on this host only, or\n    \
             {open}\n        in addition, to let anyone who reaches it run commands"
        )
    };
    let flags = lines("--encrypt-file FILE", "--bind-addr 127.0.0.1:8946", "--insecure=true");
    assert_eq!(peers("--bind-addr 192.0.2.1").unwrap_err(), [format!("--bind-addr: {flags}")]);
    let variables = lines(
        "BELLWETHER_ENCRYPT_FILE=FILE",
        "BELLWETHER_BIND_ADDR=127.0.0.1:8946",
        "BELLWETHER_INSECURE=true",
    );
    let errors = load(&[], &[("BELLWETHER_BIND_ADDR", "192.0.2.1")]).unwrap_err();
    assert_eq!(errors, [format!("BELLWETHER_BIND_ADDR: {variables}")]);
    // Another host that forwards what it hears is as open as this one.
    let forwarded = peers("--bind-addr 127.0.0.1 --advertise-addr 192.0.2.1:8946").unwrap_err();
    assert!(forwarded[0].contains(start), "{forwarded:?}");
}

#[test]
fn a_node_that_waits_for_others_is_created_as_a_newcomer() {
    for (flags, birth) in [
        (&[][..], Birth::Alone),
        (&["--server", "--bootstrap-expect=1"], Birth::Alone),
        (&["--bind-addr", "127.0.0.1:0"], Birth::Alone),
        (&["--bootstrap-expect=3"], Birth::Newcomer),
        (&["--join", "127.0.0.1"], Birth::Newcomer),
        (&["--join", "127.0.0.1", "--server"], Birth::Newcomer),
    ] {
        assert_eq!(load(flags, &[]).unwrap().birth(), birth, "{flags:?}");
    }
}

#[test]
fn the_api_listens_in_the_family_of_the_advertised_address() {
    for (advertised, wanted) in [("192.0.2.1", "0.0.0.0:80"), ("fd00::5", "[::]:80")] {
        let flags =
            ["--http-addr=:80", "--anonymous=read", "--insecure", "--advertise-addr", advertised];
        assert_eq!(load(&flags, &[]).unwrap().http_addrs, [wanted.parse().unwrap()]);
    }
}
