//! The grammar of the configuration file.

use bellwether_base::key_value::{FILE_MAX_BYTES, LINE_MAX_BYTES, lines};
use bellwether_base::rng::Rng;

use crate::file::parse;
use crate::given::GivenSetting;

/// `name=text@line:column` of each value, or the complaints.
fn read(text: &[u8]) -> Result<String, Vec<String>> {
    let (given, errors) = parse("f", text);
    if !errors.is_empty() {
        return Err(errors.into_iter().map(|error| error.text).collect());
    }
    let show = |given: &GivenSetting| match &given.place {
        crate::given::SettingSource::File(_, line, column) => {
            format!("{}={}@{line}:{column}", given.setting.name, given.text)
        }
        place => panic!("{place:?}"),
    };
    Ok(given.iter().map(show).collect::<Vec<_>>().join(" "))
}

#[test]
fn lines_are_read_with_their_places() {
    for (text, values) in [
        ("", ""),
        ("\n\n  \n\t\n", ""),
        ("# all\n  # of it\n#", ""),
        ("node-name = a", "node-name=a@1:13"),
        ("node-name=a\n", "node-name=a@1:11"),
        ("\t node-name\t=\t a  \r\nmax-running = 5\r\n", "node-name=a@1:16 max-running=5@2:15"),
        ("tag = a=b # why", "tag=a=b@1:7"),
        ("tag = a=#1", "tag=a=#1@1:7"),
        ("tag = a=b\ntag = c=d, e=f", "tag=a=b@1:7 tag=c=d, e=f@2:7"),
        ("\u{feff}node-name = a", "node-name=a@1:13"),
        ("# caf\u{e9} \u{1}\nnode-name = a", "node-name=a@2:13"),
        ("join = 10.0.0.1", "join=10.0.0.1@1:8"),
        ("data-dir = /a b/c", "data-dir=/a b/c@1:12"),
        ("node-name = a\rmax-running = 5\r", "node-name=a@1:13 max-running=5@2:15"),
        ("node-name\u{a0}=\u{a0}a\u{a0}", "node-name=a@1:15"),
    ] {
        assert_eq!(read(text.as_bytes()), Ok(values.into()), "{text:?}");
    }
}

#[test]
fn a_comment_may_have_any_bytes() {
    assert_eq!(read(b"# caf\xe9\nnode-name = a # \xfc\x01"), Ok("node-name=a@2:13".into()));
}

#[test]
fn each_wrong_line_is_named_with_its_place() {
    let rows: &[(&[u8], &[&str])] = &[
        (b"node_name = a", &["f:1:1: \"node_name\" is not a setting; did you mean node-name?"]),
        (b"\n  nodename = a", &["f:2:3: \"nodename\" is not a setting; did you mean node-name?"]),
        (b"node = a", &["f:1:1: \"node\" is not a setting; did you mean node-name?"]),
        (b"c2Vj+cmV0=", &["f:1:1: the text before \"=\" is not a setting"]),
        (
            b"data-dir = /amail-password = b",
            &["f:1:12: data-dir: the line has a second setting; add a line end"],
        ),
        (b"wings = 2", &["f:1:1: \"wings\" is not a setting"]),
        (b"config = /x", &["f:1:1: config: a file cannot name another one"]),
        (b"= x", &["f:1:1: \"\" is not a setting"]),
        (b"node-name: a\ntag = a=b", &["f:1:1: node-name: has no \"=\"; write key = value"]),
        (b" [agent]", &["f:1:2: the line has no \"=\"; write key = value"]),
        (b"node-name =", &["f:1:1: node-name: has no value; write node-name = NAME"]),
        (b"node-name = # a", &["f:1:1: node-name: has no value; write node-name = NAME"]),
        (b"node-name = \"a\"", &["f:1:13: node-name: a value is written without quotes"]),
        (b"node-name = a\n\nnode-name = a", &["f:3:1: node-name: is given again, after line 1"]),
        (b"node-name = caf\xe9", &["f:1:16: this is not UTF-8: save it as plain text in UTF-8"]),
        (b"\xff\xfen\0o\0", &["f:1: this is not UTF-8: save it as plain text in UTF-8"]),
        (b"n\0o\0d\0e\0", &["f:1: this is not UTF-8: save it as plain text in UTF-8"]),
        (b"tag = a\x1bb", &["f:1:8: '\\u{1b}' is not allowed"]),
        (b"work = true\ntag = a\0", &["f:2:8: this is not UTF-8: save it as plain text in UTF-8"]),
        (
            "data\u{2013}dir = /x".as_bytes(),
            &["f:1:1: \"data\u{2013}dir\" is not a setting; it has '–' (U+2013); did you mean \
               data-dir?"],
        ),
        (
            "data-dir = \u{201c}/x\u{201d}".as_bytes(),
            &["f:1:12: data-dir: a value is written without quotes"],
        ),
        (
            b"x = 1\nnode-name = a\ny",
            &["f:1:1: \"x\" is not a setting", "f:3:1: the line has no \"=\"; write key = value"],
        ),
    ];
    for (text, errors) in rows {
        let errors = errors.iter().map(|text| text.to_string()).collect();
        assert_eq!(read(text), Err(errors), "{:?}", String::from_utf8_lossy(text));
    }
}

#[test]
fn a_line_and_a_file_have_a_largest_size() {
    let start = "node-name = ";
    let line = |bytes: usize| format!("{start}{}", "x".repeat(bytes - start.len()));
    assert!(read(line(LINE_MAX_BYTES).as_bytes()).is_ok());
    assert!(read(format!("{}\r\n", line(LINE_MAX_BYTES)).as_bytes()).is_ok());
    let errors = read(line(LINE_MAX_BYTES + 1).as_bytes());
    assert_eq!(errors, Err(vec!["f:1:4097: the line is longer than 4096 bytes".into()]));

    let mut text = "#\n".repeat(FILE_MAX_BYTES / 2).into_bytes();
    assert_eq!(read(&text), Ok(String::new()));
    text.push(b'\n');
    assert_eq!(read(&text), Err(vec!["f: is larger than 1048576 bytes".into()]));
}

#[test]
fn arbitrary_bytes_never_panic_and_places_are_inside() {
    let pieces: [&[u8]; 14] = [
        b"tag",
        b"node-name",
        b"http-addr",
        b"=",
        b" ",
        b"\n",
        b"#",
        b",",
        b"\"",
        b"\r",
        b"\xc3",
        b"\xa9",
        b"\0",
        b"a=b",
    ];
    for seed in 0..20_000 {
        let mut rng = Rng::new(seed);
        let count = rng.below(16);
        let text: Vec<u8> = (0..count)
            .flat_map(|_| pieces[rng.below(pieces.len() as u64) as usize].iter().copied())
            .collect();
        let lines: Vec<&[u8]> = lines(&text).collect();
        let (given, errors) = parse("f", &text);
        for given in given {
            let crate::given::SettingSource::File(_, line, column) = given.place else {
                panic!("seed {seed}")
            };
            let rest = &lines[line - 1][column - 1..];
            assert!(rest.starts_with(given.text.as_bytes()), "seed {seed}: {text:?}");
        }
        for error in errors {
            let crate::given::SettingSource::File(_, line, column) = error.place else {
                panic!("{seed}")
            };
            if line == 0 {
                continue;
            }
            assert!(column <= lines[line - 1].len() + 1, "seed {seed}: {}", error.text);
        }
    }
}
