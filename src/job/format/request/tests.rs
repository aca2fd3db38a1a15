use std::time::Duration;

use bellwether_base::rng::Rng;
use bellwether_json::pretty::{Pretty, pretty};

use super::*;
use crate::fields::process::Shell;
use crate::fields::processors::Processors;
use crate::spec::SPEC_MAX_BYTES;
use crate::testing::{context, random_spec, random_text, random_totals};
use crate::{RunTotals, render, spec};

/// Reads and checks a definition in one step.
fn read(
    body: &[u8],
    stored: Option<&Spec>,
    mode: Mode,
    path_name: Option<&str>,
    context: &Context<'_>,
) -> Result<ValidJob, String> {
    Draft::parse(body)?.finish(stored, mode, path_name, context).map_err(|error| error.to_string())
}

/// A short valid job. `more` has further keys.
fn job(more: &str) -> String {
    let comma = if more.is_empty() { "" } else { "," };
    format!(r#"{{"name":"a","schedule":"@hourly","command":"run"{comma}{more}}}"#)
}

fn parsed(body: &str, stored: Option<&Spec>, mode: Mode) -> ValidJob {
    match read(body.as_bytes(), stored, mode, None, &context()) {
        Ok(parsed) => parsed,
        Err(why) => panic!("{body}\nrefused: {why}"),
    }
}

#[track_caller]
fn refused(body: &str, message: &str) {
    let stored = Spec { name: "a".into(), ..Spec::default() };
    for mode in [Mode::Replace, Mode::Merge] {
        match read(body.as_bytes(), Some(&stored), mode, None, &context()) {
            Err(why) => assert_eq!(why, message, "{body}"),
            Ok(parsed) => panic!("{body}\naccepted as {:?}", parsed.spec),
        }
    }
}

/// The job object, as a client would get it.
fn received(spec: &Spec) -> Map<String, Value> {
    let mut out = Vec::new();
    render(&spec.to_bytes(), &RunTotals::default(), &mut out);
    json::read_object(&out).unwrap()
}

/// The job object with every value in canonical form.
fn shown(spec: &Spec) -> Map<String, Value> {
    let mut spec = spec.clone();
    spec.sent.values.clear();
    received(&spec)
}

/// The keys of the job object whose values differ from those of a job with only the three required
/// keys.
fn differences(spec: &Spec) -> String {
    let plain = shown(&parsed(&job(""), None, Mode::Replace).spec);
    let mut shown = shown(spec);
    shown.retain(|key, value| plain.get(key) != Some(value));
    Value::Object(shown).to_string()
}

/// A name with 65 letters. An error message quotes 64 of them.
const LONG_NAME: &str =
    r#""env":{"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx":{}}"#;

#[test]
fn units_offsets_skip_codes_and_parameters_are_checked() {
    let many: Map<String, Value> =
        (0..33).map(|number| (format!("P{number}"), serde_json::json!({}))).collect();
    let many = format!(r#""params":{}"#, Value::from(many));
    for (keys, field) in [
        (r#""unit":"a.service","command":"""#, None),
        (r#""unit":"a.service""#, Some("command")),
        (r#""unit":"a.service","command":"","run_as_user":"root""#, Some("run_as_user")),
        (r#""unit":"a.service","command":"","env":{"A":"1"}"#, Some("env")),
        (r#""unit":"a.timer","command":"""#, Some("unit")),
        (r#""unit":"-a.service","command":"""#, Some("unit")),
        (r#""unit":"a*.service","command":"""#, Some("unit")),
        (r#""unit":"a@.service","command":"""#, Some("unit")),
        (r#""spread":"1h""#, None),
        (r#""spread":"1h1s""#, Some("spread")),
        (r#""spread":"5m","schedule":"*/7 * * * *""#, Some("spread")),
        (r#""spread":"24h","schedule":"@daily","timezone":"Europe/Paris""#, None),
        (r#""skip_codes":[]"#, None),
        (r#""skip_codes":[0]"#, Some("skip_codes")),
        (r#""skip_codes":0,"success_codes":1"#, None),
        (r#""run_on":"parent""#, Some("run_on")),
        (r#""run_on":"parent","parent_job":"b","tags":{"a":"b:1"}"#, Some("run_on")),
        (r#""params":{"A":{"default":""}}"#, None),
        (r#""params":{"A":{}}"#, Some("params.A.default")),
        (r#""params":{"A":{}},"schedule":"@manually""#, None),
        (r#""params":{"A":{}},"schedule":"@manually","parent_job":"b""#, Some("params.A.default")),
        (r#""params":{"A":{"default":"-x"}}"#, Some("params.A.default")),
        (r#""params":{"A":{"default":"ab","pattern":"a|b"}}"#, Some("params.A.default")),
        (r#""params":{"A":{"default":"a\n","pattern":"(?m)a$"}}"#, Some("params.A.default")),
        (r#""params":{"A":{"default":"a","pattern":"a)|(b"}}"#, Some("params.A.pattern")),
        (r#""params":{"A":{"type":"int"}}"#, Some("params.A.type")),
        (r#""params":{"A":"1"}"#, Some("params.A")),
        (r#""params":{"A-B":{}}"#, Some("params.A-B")),
        (&many, Some("params")),
    ] {
        let mut job =
            json::read_object(br#"{"name":"a","schedule":"@hourly","command":"x"}"#).unwrap();
        job.extend(json::read_object(format!("{{{keys}}}").as_bytes()).unwrap());
        let checked = Draft::of(job).finish(None, Mode::Replace, None, &context());
        assert_eq!(
            checked.err().map(|error| error.field),
            field.map(|it| Some(it.into())),
            "{keys}"
        );
    }
}

#[test]
fn invalid_texts_numbers_and_keywords_get_an_error_message() {
    for (key, message) in [
        (r#""owner":5"#, "owner: must be a string of at most 256 bytes, not 5"),
        (r#""note":["a"]"#, "note: must be a string of at most 4096 bytes, not an array"),
        (r#""note":"a\u0000b""#, "note: has a NUL, which is not allowed in a string (column 2)"),
        (r#""disabled":"maybe""#, "disabled: must be true or false"),
        (r#""disabled":1"#, "disabled: must be true or false, not 1"),
        (r#""keep":-1"#, "keep: must be an integer 0-10000, not -1"),
        (r#""keep":1.5"#, "keep: must be an integer 0-10000, not 1.5"),
        (r#""keep":"ten""#, "keep: must be an integer 0-10000"),
        (r#""keep":true"#, "keep: must be an integer 0-10000, not a boolean"),
        (r#""keep":10001"#, "keep: must be an integer 0-10000, not 10001"),
        (r#""keep":"10001""#, "keep: must be an integer 0-10000"),
        (r#""catchup_max":0"#, "catchup_max: must be an integer 1-10000, not 0"),
        (r#""catchup_max":10001"#, "catchup_max: must be an integer 1-10000, not 10001"),
        (r#""retries":101"#, "retries: must be an integer 0-100, not 101"),
        (r#""retries":-1"#, "retries: must be an integer 0-100, not -1"),
        (
            r#""retry_backoff":"99ms""#,
            "retry_backoff: must be a duration of 100ms to 5m0s, such as \"90s\"",
        ),
        (
            r#""retry_backoff":301"#,
            "retry_backoff: must be a duration of 100ms to 5m0s, such as \"90s\", not 301",
        ),
        (
            r#""output_limit":1048575"#,
            "output_limit: must be an integer 1048576-1099511627776, not 1048575",
        ),
        (
            r#""output_limit":1099511627777"#,
            "output_limit: must be an integer 1048576-1099511627776, not 1099511627777",
        ),
        (
            r#""timeout":"5 moments""#,
            "timeout: must be a duration of 1ms to 8760h0m0s, such as \"90s\"",
        ),
        (r#""timeout":"-5s""#, "timeout: must be a duration of 1ms to 8760h0m0s, such as \"90s\""),
        (
            r#""timeout":-5"#,
            "timeout: must be a duration of 1ms to 8760h0m0s, such as \"90s\", not -5",
        ),
        (
            r#""timeout":1e300"#,
            "timeout: must be a duration of 1ms to 8760h0m0s, such as \"90s\", not 1e+300",
        ),
        (
            r#""timeout":true"#,
            "timeout: must be a duration of 1ms to 8760h0m0s, such as \"90s\", not a boolean",
        ),
        (
            r#""timeout":"8760h1s""#,
            "timeout: must be a duration of 1ms to 8760h0m0s, such as \"90s\"",
        ),
        (r#""timeout":"1ns""#, "timeout: must be a duration of 1ms to 8760h0m0s, such as \"90s\""),
        (
            r#""kill_grace":3601"#,
            "kill_grace: must be a duration of 0s to 1h0m0s, such as \"90s\", not 3601",
        ),
        (
            r#""start_deadline":0.5"#,
            "start_deadline: must be a duration of 1s to 24h0m0s, such as \"90s\", not 0.5",
        ),
        (
            r#""start_deadline":"25h""#,
            "start_deadline: must be a duration of 1s to 24h0m0s, such as \"90s\"",
        ),
        (
            r#""catchup_window":0"#,
            "catchup_window: must be a duration of 1s to 8760h0m0s, such as \"90s\", not 0",
        ),
        (
            r#""catchup_window":"9000h""#,
            "catchup_window: must be a duration of 1s to 8760h0m0s, such as \"90s\"",
        ),
        (r#""catchup":"both""#, "catchup: must be \"latest\", \"all\" or \"skip\""),
        (
            r#""concurrency":"no""#,
            "concurrency: must be \"allow\", \"forbid\", \"queue\" or \"replace\"",
        ),
        (r#""queue_max":101"#, "queue_max: must be an integer 0-100, not 101"),
        (r#""run_on":0"#, "run_on: must be \"all\", \"any\", \"parent\" or a number 1-1024, not 0"),
        (
            r#""run_on":1025"#,
            "run_on: must be \"all\", \"any\", \"parent\" or a number 1-1024, not 1025",
        ),
        (r#""run_on":"one""#, "run_on: must be \"all\", \"any\", \"parent\" or a number 1-1024"),
        (
            r#""run_on":[]"#,
            "run_on: must be \"all\", \"any\", \"parent\" or a number 1-1024, not an array",
        ),
    ] {
        refused(&job(key), message);
    }
}

#[test]
fn invalid_objects_zones_and_times_get_an_error_message() {
    for (key, message) in [
        (r#""tags":[]"#, "tags: must be an object of at most 64 strings, not an array"),
        (r#""tags":{"a":5}"#, "tags.a: must be a string, not a number"),
        (r#""tags":{"":"x"}"#, "tags: has an empty key; give it a name"),
        (r#""tags":{"a\nb":{}}"#, "tags.********: must be a string, not an object"),
        (r#""tags":{"role":"web:0"}"#, "tags.role: the count is out of range 1-1024"),
        (
            r#""tags":{"role":"web:99999999999999999999"}"#,
            "tags.role: the count is out of range 1-1024",
        ),
        (
            r#""tags":{"role":"web:2"},"run_on":"any""#,
            "run_on: must be \"all\" beside the tag \"role\", whose count 2 says how many nodes \
             run it",
        ),
        (r#""env":{"A=B":"1"}"#, "env: the name of a variable must not hold \"=\" or \",\""),
        (
            LONG_NAME,
            "env.xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx…: must be a \
             string, not an object",
        ),
        (r#""success_codes":[0,"24"]"#, "success_codes[1]: must be an integer 0-255"),
        (r#""env":{"A,B":"1"}"#, "env: the name of a variable must not hold \"=\" or \",\""),
        (r#""env":{"A":"********"}"#, "env.A: has a masked value, but no stored value to keep"),
        (
            r#""executor_config":{"env":"=1"}"#,
            "executor_config.env: has an empty key; give it a name",
        ),
        (r#""executor_config":{"x":[]}"#, "executor_config.x: must be a string, not an array"),
        (
            r#""executor_config":{"timeout":"x"}"#,
            "executor_config.timeout: must be a duration of 1ms to 8760h0m0s, such as \"90s\"",
        ),
        (r#""cwd":"tmp""#, "cwd: is not an absolute path; begin it with \"/\""),
        (r#""executor_config":{"cwd":"tmp"}"#, "cwd: is not an absolute path; begin it with \"/\""),
        (
            r#""timezone":"Mars/Olympus""#,
            "timezone: is not a known time zone; give a name such as \
             \"Europe/Paris\" or \"UTC\"",
        ),
        (
            r#""starts_at":"someday""#,
            "starts_at: must be a time of the years 1970-9999, such as \"2030-01-31T08:00:00Z\"",
        ),
        (
            r#""starts_at":5"#,
            "starts_at: must be a time of the years 1970-9999, such as \"2030-01-31T08:00:00Z\", \
             not 5",
        ),
        (
            r#""starts_at":"1969-12-31T23:59:59Z""#,
            "starts_at: must be a time of the years 1970-9999, such as \"2030-01-31T08:00:00Z\"",
        ),
        (
            r#""starts_at":"2030-01-02T00:00:00Z","expires_at":"2030-01-02T00:00:00Z""#,
            "expires_at: must be later than starts_at, 2030-01-02T00:00:00Z",
        ),
    ] {
        refused(&job(key), message);
    }
}

#[test]
fn missing_keys_and_malformed_bodies_get_an_error_message() {
    for (body, message) in [
        ("{}", "name: is missing; every job needs one"),
        (r#"{"name":null}"#, "name: is missing; every job needs one"),
        (r#"{"nmae":"x"}"#, "name: is missing; every job needs one; the body has \"nmae\" instead"),
        (r#"{"name":5}"#, "name: must be a string, not a number"),
        (r#"{"name":""}"#, "name: must not be empty"),
        (
            r#"{"name":"a b"}"#,
            "name: has ' ' at column 2; letters, digits, '_', '.' and '-' are allowed",
        ),
        (
            r#"{"name":"a","command":"x"}"#,
            "schedule: is missing; give one, such as \"@hourly\" or \"30 4 * * *\"",
        ),
        (
            r#"{"name":"a","command":"x","schedule":" "}"#,
            "schedule: is missing; give one, such as \"@hourly\" or \"30 4 * * *\"",
        ),
        (
            r#"{"name":"a","schedule":"75 * * * *","command":"x"}"#,
            "schedule: minute field: 75 is out of range 0-59 (column 1)",
        ),
        (r#"{"name":"a","schedule":"@hourly"}"#, "command: is missing; give the program to run"),
        (
            r#"{"name":"a","schedule":"@hourly","comand":"run"}"#,
            "command: is missing; give the program to run; the body has \"comand\" instead",
        ),
        (
            r#"{"name":"a","schedule":"@hourly","shell":true,"command":" \n"}"#,
            "command: is missing; give the program to run",
        ),
        (
            r#"{"name":"a","schedule":"@hourly","command":"echo 'a"}"#,
            "command: has a ' that is never closed (column 6)",
        ),
        (
            r#"{"name":"a","schedule":"@hourly","command":"'' a"}"#,
            "command: names no program (column 1)",
        ),
        (
            r#"{"name":"a","schedule":"@hourly","command":"\\\n"}"#,
            "command: names no program (column 1)",
        ),
        (
            r#"{"name":"a","timezone":"UTC","schedule":"CRON_TZ=Asia/Tokyo @daily","command":"x"}"#,
            "timezone: \"UTC\" differs from \"Asia/Tokyo\", with which schedule begins; give one \
             of them",
        ),
    ] {
        refused(body, message);
    }
    let malformed = read(b"[]", None, Mode::Replace, None, &context()).unwrap_err();
    assert_eq!(
        malformed,
        "the body is not a valid JSON object: a JSON object is required, not an array \
         (line 1 column 1)"
    );
}

#[test]
fn values_that_ask_for_nothing_are_accepted() {
    for value in [r#""""#, "0", "\"0\"", "null", "false", "\"false\"", "{}", "[]"] {
        let parsed = parsed(&job(&format!("\"notify\":{value}")), None, Mode::Replace);
        assert_eq!(differences(&parsed.spec), "{}", "{value}");
        assert!(parsed.ignored.is_empty());
    }
    for (key, message) in [
        (
            r#""executor_config":{"su":"www-data:adm"}"#,
            "run_as_user: a job cannot choose its group; write \"www-data\" to give it the groups \
             of that user",
        ),
        (
            r#""executor_config":{"mem_limit":"1 sack"}"#,
            "executor_config.mem_limit: must be a size of 1MiB to 1PiB, such as \
             \"512MiB\"",
        ),
        (
            r#""limits":{"memory":1000}"#,
            "limits.memory: must be a size of 1MiB to 1PiB, such as \"512MiB\", not 1000",
        ),
        (r#""limits":{"nice":-5}"#, "limits.nice: must be an integer 0-19, not -5"),
        (
            r#""limits":{"cores":1}"#,
            "limits.cores: is not a limit; the limits are cpu_percent, cpu_seconds, memory, nice, \
             open_files, processes, tasks, total_memory",
        ),
        (
            r#""limits":"small""#,
            "limits: must be an object with some of the limits cpu_percent, cpu_seconds, \
             memory, nice, open_files, processes, tasks, total_memory",
        ),
        (
            r#""limits":{"memory":"2GB"},"executor_config":{"mem_limit":"1GB"}"#,
            "limits: differs from executor_config.mem_limit; give one of them",
        ),
        (
            r#""executor_config":{"payload":"aGk"}"#,
            "executor_config.payload: is not in base64; give plain text under the key payload of \
             the job",
        ),
        (
            r#""executor_config":{"payload":"/w=="}"#,
            "executor_config.payload: is not text in UTF-8; let the command read other data from \
             a file",
        ),
        (
            r#""shell":"zsh""#,
            "shell: must be bash, true, false or the path of a shell, such as \"/bin/zsh\"",
        ),
        (r#""processors":{"log":1}"#, "processors.log: must be an object, not a number"),
        (
            r#""processors":1"#,
            "processors: must be an object with an object for each processor, not 1",
        ),
        (r#""executor":"grpc""#, "executor: must be \"shell\" or \"http\""),
        (r#""executor":0"#, "executor: must be \"shell\" or \"http\", not 0"),
        (
            r#""executor":"http""#,
            "executor_config.url: is missing; give one such as \"https://example.com/path\"",
        ),
        (r#""env":{"A":{"file":"/etc/key"}}"#, "env.A: must be a string, not an object"),
    ] {
        refused(&job(key), message);
    }
}

#[test]
fn accepted_values_are_shown_in_canonical_form() {
    let mut tables = vec![
        (r#""disabled":"true""#, r#"{"disabled":true}"#),
        (r#""disabled":"""#, "{}"),
        (r#""disabled":"True","idempotent":"f""#, r#"{"disabled":true}"#),
        (r#""timeout":0,"executor_config":{"timeout":"0s"}"#, "{}"),
        (
            r#""timeout":1,"executor_config":{"timeout":"1"}"#,
            concat!(
                r#"{"executor_config":{"command":"run","shell":"false","timeout":"1s"},"#,
                r#""timeout":"1s"}"#,
            ),
        ),
        (
            r#""shell":"/bin/bash""#,
            r#"{"executor_config":{"command":"run","shell":"/bin/bash"},"shell":"/bin/bash"}"#,
        ),
        (
            r#""payload":"a\n""#,
            concat!(
                r#"{"executor_config":{"command":"run","payload":"YQo=","shell":"false"},"#,
                r#""payload":"a\n"}"#,
            ),
        ),
        (r#""ephemeral":"true""#, r#"{"ephemeral":true}"#),
        (r#""concurrency":"queue""#, r#"{"concurrency":"queue","queue_max":1}"#),
        (r#""concurrency":"queue","queue_max":0"#, r#"{"concurrency":"queue","queue_max":1}"#),
        (r#""concurrency":"queue","queue_max":9"#, r#"{"concurrency":"queue","queue_max":9}"#),
        (r#""ephemeral":"""#, "{}"),
        (r#""ephemeral":0"#, "{}"),
        (r#""limits":false,"ephemeral":[],"processors":"0""#, "{}"),
        (r#""processors":[]"#, "{}"),
        (
            r#""processors":{"log":null,"files":{"log_dir":" /tmp/x "}}"#,
            r#"{"processors":{"files=/tmp/x":null}}"#,
        ),
        (r#""processors":{"files":{}}"#, r#"{"processors":{"files=/var/log/dkron":null}}"#),
        (r#""processors":{"files":{"log_dir":"tmp"}}"#, "{}"),
        (r#""processors":{"files":null}"#, "{}"),
        (
            r#""processors":{"syslog":{"forward":"True"},"log":{"forward":"yes"},"slack":{}}"#,
            r#"{"processors":{"log":true,"syslog":true}}"#,
        ),
        (
            r#""limits":{"nice":5,"memory":"1024MB","open_files":""}"#,
            concat!(
                r#"{"executor_config":{"command":"run","mem_limit":"1GiB","shell":"false"},"#,
                r#""limits":{"memory":"1GiB","nice":5}}"#,
            ),
        ),
        (
            r#""limits":{"nice":5},"executor_config":{"mem_limit":"1GB"}"#,
            concat!(
                r#"{"executor_config":{"command":"run","mem_limit":"1GiB","shell":"false"},"#,
                r#""limits":{"nice":5,"total_memory":"1GiB"}}"#,
            ),
        ),
        (r#""limits":0,"executor_config":{"mem_limit":"0"}"#, "{}"),
        (r#""keep":"7""#, r#"{"keep":7}"#),
        (r#""keep":7.0"#, r#"{"keep":7}"#),
        (r#""keep":0"#, r#"{"keep":0}"#),
        (r#""keep":"","output_limit":null"#, "{}"),
        (r#""kill_grace":"90s""#, r#"{"kill_grace":"1m30s"}"#),
        (r#""kill_grace":90"#, r#"{"kill_grace":"1m30s"}"#),
        (r#""kill_grace":"90""#, r#"{"kill_grace":"1m30s"}"#),
        (r#""kill_grace":1.5"#, r#"{"kill_grace":"1.5s"}"#),
        (r#""kill_grace":0"#, r#"{"kill_grace":"0s"}"#),
        (r#""kill_grace":"","start_deadline":null,"catchup":"","concurrency":"""#, "{}"),
        (
            r#""catchup":"all","catchup_window":"1h","catchup_max":1"#,
            r#"{"catchup":"all","catchup_max":1,"catchup_window":"1h0m0s"}"#,
        ),
        (r#""run_on":"any""#, r#"{"run_on":"any"}"#),
        (r#""run_on":3"#, r#"{"run_on":3}"#),
        (r#""run_on":"3""#, r#"{"run_on":3}"#),
        (r#""run_on":null,"tags":null,"metadata":null,"env":null,"executor_config":null"#, "{}"),
        (r#""tags":{"a":"","b":null}"#, r#"{"tags":{"a":""}}"#),
        (r#""tags":{"role":"web:2"},"run_on":"all""#, r#"{"tags":{"role":"web:2"}}"#),
        (r#""tags":{"url":"a:b","v":":"}"#, r#"{"tags":{"url":"a:b","v":":"}}"#),
        (r#""timezone":"Asia/Tokyo""#, r#"{"timezone":"Asia/Tokyo"}"#),
        (r#""starts_at":"2030-01-31T08:00:00+02:00""#, r#"{"starts_at":"2030-01-31T06:00:00Z"}"#),
        (r#""starts_at":"2030-01-31T08:00""#, r#"{"starts_at":"2030-01-31T08:00:00Z"}"#),
        (r#""starts_at":"0001-01-01T00:00:00Z","expires_at":"""#, "{}"),
        (r#""executor":"","executor_config":{"su":"","payload":null}"#, "{}"),
        (
            r#""executor_config":{"allowed_exitcodes":"0,3","n":5,"f":true,"z":null}"#,
            concat!(
                r#"{"executor_config":{"allowed_exitcodes":"0,3","command":"run","f":"true","#,
                r#""n":"5","shell":"false"}}"#,
            ),
        ),
        (r#""id":"zz","version":9,"success_count":"x","next":5,"warnings":0,"status":{}"#, "{}"),
    ];
    tables.push((r#""note":"a\"\\\n\u00e9\u0001""#, r#"{"note":"a\"\\\né\u0001"}"#));
    for (keys, wanted) in tables {
        let parsed = parsed(&job(keys), None, Mode::Replace);
        assert_eq!(differences(&parsed.spec), wanted, "{keys}");
        assert_eq!(parsed.canonical, parsed.spec.to_bytes());
        assert_eq!(Spec::from_bytes(&parsed.canonical).as_ref(), Ok(&parsed.spec), "{keys}");
    }
}

/// The stored job that the requests in the following tests change.
fn stored() -> Spec {
    let keys = r#""shell":true,"env":{"A":"1","B":"x,y"},"cwd":"/old","timeout":"5s","keep":7,
        "tags":{"dc":"north","os":"linux"},"timezone":"Europe/Paris","run_on":"any","note":"n",
        "starts_at":"2030-01-01T00:00:00Z","executor_config":{"extra":"1"}"#;
    parsed(&job(keys), None, Mode::Replace).spec
}

#[test]
fn replace_resets_missing_keys_and_merge_keeps_them() {
    let kept = differences(&stored());
    assert_eq!(differences(&parsed(&job(""), Some(&stored()), Mode::Replace).spec), "{}");
    assert_eq!(differences(&parsed(&job(""), Some(&stored()), Mode::Merge).spec), kept);
    for (keys, wanted) in [
        (r#""keep":8"#, kept.replace("\"keep\":7", "\"keep\":8")),
        (r#""keep":null"#, kept.replace("\"keep\":7,", "")),
        (r#""note":"""#, kept.replace(",\"note\":\"n\"", "")),
        (r#""note":null"#, kept.replace(",\"note\":\"n\"", "")),
        (r#""run_on":null"#, kept.replace(",\"run_on\":\"any\"", "")),
        (r#""starts_at":null"#, kept.replace(",\"starts_at\":\"2030-01-01T00:00:00Z\"", "")),
        (r#""timezone":null"#, kept.replace(",\"timezone\":\"Europe/Paris\"", "")),
        (r#""tags":{"os":null,"gpu":"1"}"#, kept.replace("\"os\":\"linux\"", "\"gpu\":\"1\"")),
        (r#""tags":null"#, kept.replace(",\"tags\":{\"dc\":\"north\",\"os\":\"linux\"}", "")),
        (
            r#""env":{"B":null,"C":"3"}"#,
            kept.replace(r#"{"A":"1","B":"x,y"}"#, r#"{"A":"1","C":"3"}"#)
                .replace("A=1,B=x,y", "A=1,C=3"),
        ),
        (r#""cwd":null"#, kept.replace("\"cwd\":\"/old\",", "")),
        (r#""timeout":"""#, kept.replace(",\"timeout\":\"5s\"", "")),
        (r#""executor_config":{"extra":null}"#, kept.replace("\"extra\":\"1\",", "")),
        (r#""executor_config":null"#, kept.replace("\"extra\":\"1\",", "")),
        (r#""executor_config":{"cwd":null}"#, kept.replace("\"cwd\":\"/old\",", "")),
    ] {
        let merged = parsed(&job(keys), Some(&stored()), Mode::Merge);
        assert_eq!(differences(&merged.spec), wanted, "{keys}");
    }
    let only_name = parsed(r#"{"name":"a","disabled":true}"#, Some(&stored()), Mode::Merge);
    assert_eq!(only_name.spec, Spec { disabled: true, ..stored() });
    // A merge without a stored job creates the job.
    assert_eq!(parsed(&job(""), None, Mode::Merge), parsed(&job(""), None, Mode::Replace));
}

/// Dkron's form has one of the limits, and the others stay as they are.
#[test]
fn the_memory_of_a_received_job_can_be_changed_in_both_forms() {
    let keys = r#""limits":{"memory":"1GiB","nice":5},"executor_config":{"mem_limit":"1GB"}"#;
    let stored = parsed(&job(keys), None, Mode::Replace).spec;
    let body = Value::Object(received(&stored)).to_string();
    for (old, new, wanted) in [
        ("", "", r#"{"memory":"1GiB","nice":5}"#),
        (r#""mem_limit":"1GB""#, r#""mem_limit":"2GB""#, r#"{"nice":5,"total_memory":"2GiB"}"#),
        (r#""memory":"1GiB""#, r#""memory":"2GiB""#, r#"{"memory":"2GiB","nice":5}"#),
        (r#""nice":5"#, r#""nice":6"#, r#"{"memory":"1GiB","nice":6}"#),
        (r#""1GiB","nice":5"#, r#""2GiB","nice":6"#, r#"{"memory":"2GiB","nice":6}"#),
    ] {
        let changed = body.replace(old, new);
        assert!(old.is_empty() || changed != body, "{old}");
        for mode in [Mode::Replace, Mode::Merge] {
            let spec = parsed(&changed, Some(&stored), mode).spec;
            assert_eq!(shown(&spec)["limits"].to_string(), wanted, "{changed}");
        }
    }
}

/// Each repetition of such a request changed the job.
#[test]
fn a_default_value_under_the_other_key_has_no_effect() {
    for (body, wanted) in [
        (r#""shell":false,"executor_config":{"shell":"true"}"#, r#""shell":true"#),
        (r#""shell":true,"executor_config":{"shell":"false"}"#, r#""shell":true"#),
        (r#""env":{},"executor_config":{"env":"A=1"}"#, r#""env":{"A":"1"}"#),
        (r#""cwd":"","executor_config":{"cwd":"/tmp"}"#, r#""cwd":"/tmp""#),
        (r#""timeout":0,"executor_config":{"timeout":"5s"}"#, r#""timeout":5"#),
    ] {
        for mode in [Mode::Replace, Mode::Merge] {
            let wanted = shown(&parsed(&job(wanted), None, mode).spec);
            let first = parsed(&job(body), None, mode).spec;
            let second = parsed(&job(body), Some(&first), mode).spec;
            assert_eq!((shown(&first), shown(&second)), (wanted.clone(), wanted), "{body}");
        }
    }
}

#[test]
fn of_two_values_the_one_that_differs_from_the_stored_job_wins() {
    let base = Spec {
        command: "old".into(),
        shell: Shell::Standard,
        cwd: "/old".into(),
        timeout: Some(Duration::from_secs(5)),
        ..parsed(&job(""), None, Mode::Replace).spec
    };
    // Only a copy of a received job has a version.
    let both = |seed: &str, config: &str| {
        let start = r#""name":"a","version":1,"schedule":"@hourly""#;
        format!(r#"{{{start},{seed},"executor_config":{{{config}}}}}"#)
    };
    for (seed, config, wanted) in [
        (r#""command":"old""#, r#""command":"new""#, "new"),
        (r#""command":"new""#, r#""command":"old""#, "new"),
        (r#""command":"new""#, r#""command":"new""#, "new"),
        (r#""command":"old""#, r#""command":"old""#, "old"),
        (r#""command":"new""#, r#""x":"1""#, "new"),
        (r#""x":"1""#, r#""command":"new""#, "new"),
        (r#""command":"""#, r#""command":"new""#, "new"),
        (r#""command":null"#, r#""command":"new""#, "new"),
        (r#""command":"new""#, r#""command":null"#, "new"),
    ] {
        let body = both(seed, config);
        for mode in [Mode::Replace, Mode::Merge] {
            assert_eq!(parsed(&body, Some(&base), mode).spec.command, wanted, "{body}");
        }
    }
    for (seed, config, wanted) in [
        (r#""command":"x","shell":true"#, r#""shell":"false""#, (false, "/old", 5)),
        (r#""command":"x","shell":false"#, r#""shell":"true""#, (false, "/old", 5)),
        (r#""command":"x","cwd":"/old""#, r#""cwd":"/new""#, (true, "/new", 5)),
        (r#""command":"x","cwd":"/new""#, r#""cwd":"/old""#, (true, "/new", 5)),
        (r#""command":"x","timeout":"5s""#, r#""timeout":"7s""#, (true, "/old", 7)),
        (r#""command":"x","timeout":7"#, r#""timeout":"5s""#, (true, "/old", 7)),
    ] {
        let spec = parsed(&both(seed, config), Some(&base), Mode::Merge).spec;
        assert_eq!(
            (spec.shell == Shell::Standard, spec.cwd.as_str(), spec.timeout.unwrap().as_secs()),
            wanted,
            "{seed}"
        );
    }
    // Both values differ from the stored job, or from the defaults of a new job.
    for stored in [None, Some(&base)] {
        let body = both(r#""command":"one""#, r#""command":"two""#);
        let why = read(body.as_bytes(), stored, Mode::Replace, None, &context());
        let message = "command: differs from executor_config.command; give one of them";
        assert_eq!(why, Err(message.into()));
    }
    let new = both(r#""command":"x","shell":false"#, r#""command":"x","shell":"true""#);
    assert_eq!(parsed(&new, None, Mode::Replace).spec.shell, Shell::Standard);
}

#[test]
fn variables_can_be_given_as_an_object_or_as_a_text() {
    let base = stored();
    let env = |keys: &str, mode| {
        let spec = parsed(&job(keys), Some(&base), mode).spec;
        spec.env.into_iter().map(|(name, value)| format!("{name}={value};")).collect::<String>()
    };
    for (keys, replaced, merged) in [
        (r#""executor_config":{"env":"A=1,B=x,y"}"#, "A=1;B=x,y;", "A=1;B=x,y;"),
        (r#""executor_config":{"env":"C=3,D="}"#, "C=3;D=;", "C=3;D=;"),
        (r#""executor_config":{"env":""}"#, "", ""),
        (r#""env":{}"#, "", "A=1;B=x,y;"),
        (r#""env":{"C":"3"},"executor_config":{"env":"A=1,B=x,y"}"#, "C=3;", "A=1;B=x,y;C=3;"),
        (r#""env":{"A":"1","B":"x,y"},"executor_config":{"env":"C=3"}"#, "C=3;", "C=3;"),
        (r#""env":{"A":"********","C":"3"}"#, "A=1;C=3;", "A=1;B=x,y;C=3;"),
        (r#""executor_config":{"env":"A=********,B=********"}"#, "A=1;B=x,y;", "A=1;B=x,y;"),
        (r#""executor_config":{"env":"A=********,C=3"}"#, "A=1;C=3;", "A=1;C=3;"),
    ] {
        assert_eq!(env(keys, Mode::Replace), replaced, "{keys}");
        assert_eq!(env(keys, Mode::Merge), merged, "{keys}");
    }
}

#[test]
fn spellings_of_dkrons_clients_are_read() {
    let context = Context { default_zone: "Europe/Paris", ..context() };
    for (body, same, warning) in [
        (r#"{"Name":"a","SCHEDULE":"@hourly","Command":"run"}"#, "", String::new()),
        (&job(r#""Disabled":true,"disabled":false"#), "", "Disabled".into()),
        (
            &job(r#""executor":"Shell","concurrency":"Forbid""#),
            r#""concurrency":"forbid""#,
            "".into(),
        ),
        (
            &job(r#""executor_config":{"Command":"run","TimeOut":"5s"}"#),
            r#""timeout":5"#,
            "".into(),
        ),
        (&job(r#""timezone":"Local""#), "", "".into()),
        (&job(r#""timezone":"local","zone":"UTC""#), r#""timezone":"UTC""#, "".into()),
        (
            &job(r#""environment_variables":["A=1","B=2,3"]"#),
            r#""env":{"A":"1","B":"2,3"}"#,
            "".into(),
        ),
        (&job(r#""environment_variables":null"#), "", "".into()),
        (
            &job(r#""environment_variables":["A=1"],"env":{"A":"2"}"#),
            r#""env":{"A":"2"}"#,
            "environment_variables".into(),
        ),
        (&job(r#""env":"B=2,A=1""#), r#""env":{"A":"1","B":"2"}"#, "".into()),
        (&job(r#""processors":{"slack":{},"email":null}"#), "", "".into()),
        (&job(r#""processors":{"slack":{"webhook":"x"}}"#), "", "processors".into()),
        (
            &job(r#""processors":{"files":{"log_dir":"/tmp","forward":"true"}}"#),
            r#""processors":{"files":{"log_dir":" /tmp"}}"#,
            "".into(),
        ),
        (&job(r#""processors":{"fluent":{}}"#), "", "processors: \"fluent\" has no effect".into()),
        (
            &job(r#""processors":{"log":{"forward":"false"}}"#),
            r#""processors":{"log":{}}"#,
            "".into(),
        ),
        (
            &job(r#""processors":{"log":{"forward":true}}"#),
            r#""processors":{"log":{"forward":"true"}}"#,
            "".into(),
        ),
    ] {
        let read = |body: &str| read(body.as_bytes(), None, Mode::Replace, None, &context);
        let parsed = read(body).unwrap_or_else(|why| panic!("{body}: {why}"));
        assert_eq!(shown(&parsed.spec), shown(&read(&job(same)).unwrap().spec), "{body}");
        assert_eq!(
            parsed.warnings.len(),
            usize::from(!warning.is_empty()),
            "{:?}",
            parsed.warnings
        );
        assert!(parsed.warnings.concat().starts_with(&warning), "{body}: {:?}", parsed.warnings);
    }
    for (key, message) in [
        (
            r#""environment_variables":{"A":"1"}"#,
            "environment_variables: must be an array of strings, not an object",
        ),
        (
            r#""environment_variables":[1]"#,
            "environment_variables: must have only strings, not a number",
        ),
    ] {
        refused(&job(key), message);
    }
}

/// A job as Dkron's Terraform provider sends it.
const TERRAFORM: &str = r#"{"name":"a","schedule":"@hourly","concurrency":"","executor":"shell",
    "executor_config":{"command":"run","timeout":"60s","env":"B=2,A=1","cwd":"","su":"","x":"1"}}"#;

/// Each value in `sent` is in the job object, and `executor_config` has no further keys.
#[track_caller]
fn check_received(spec: &Spec, sent: &str) {
    let received = received(&Spec::from_bytes(&spec.to_bytes()).unwrap());
    for (key, value) in json::read_object(sent.as_bytes()).unwrap() {
        assert_eq!(received[&key], value, "{key} of {sent}");
    }
}

#[test]
fn a_job_comes_back_as_it_was_sent() {
    for (keys, own) in [
        ("", r#""timezone":"","zone":"UTC""#),
        (r#""timezone":"Local""#, r#""zone":"UTC""#),
        (r#""timeout":"60s","kill_grace":"90","catchup_window":"2h""#, r#""timezone":"""#),
        (r#""concurrency":"","catchup":"","executor":"Shell""#, ""),
        (r#""starts_at":"2030-01-31T08:00:00+02:00""#, ""),
        (r#""processors":{"slack":{}},"run_as_user":"""#, ""),
        (r#""processors":{"files":{"type":"files","log_dir":"/tmp"}}"#, r#""tags":{}"#),
        (r#""processors":{"log":{"forward":true},"syslog":{},"fluent":{}}"#, ""),
        (r#""executor_config":{"command":"run"}"#, r#""shell":false"#),
        (r#""executor_config":{"command":"run","shell":"","payload":""}"#, r#""shell":false"#),
        (r#""executor_config":{"shell":"1","mem_limit":"0"}"#, r#""shell":true"#),
        (r#""executor_config":{"env":"OPTS=a,b"}"#, r#""env":{"OPTS":"a"}"#),
        (r#""executor_config":{"su":"www-data"}"#, r#""run_as_user":"www-data""#),
        (
            r#""executor_config":{"mem_limit":"2097152BYTES"}"#,
            r#""limits":{"total_memory":"2MiB"}"#,
        ),
        (r#""executor_config":{"mem_limit":"1 GB"}"#, r#""limits":{"total_memory":"1GiB"}"#),
        (r#""limits":{"nice":"5","memory":1048576}"#, ""),
        (r#""executor_config":{"payload":"YQo="}"#, r#""payload":"a\n""#),
        (r#""executor_config":{"payload":"YQ\r\no="}"#, r#""payload":"a\n""#),
        (r#""shell":"/bin/sh","payload":"é\t""#, ""),
        (r#""executor_config":{}"#, ""),
    ] {
        for mode in [Mode::Replace, Mode::Merge] {
            let spec = parsed(&job(keys), None, mode).spec;
            check_received(&spec, &job(keys));
            check_received(&spec, &job(own));
        }
    }
    let spaced = r#"{"name":"a","command":"run","schedule":" @hourly\n","timezone":"Asia/Tokyo\n",
        "timeout":"5m\r\n","concurrency":" forbid"}"#;
    let spec = parsed(spaced, None, Mode::Replace).spec;
    check_received(&spec, spaced);
    assert_eq!((&*spec.timezone, spec.timeout), ("Asia/Tokyo", Some(Duration::from_mins(5))));
    // Each key keeps its JSON type, and a short time gets the format that clients expect.
    for (sent, shown) in [
        (r#""timeout":60,"keep":"7""#, r#""timeout":"1m0s","keep":7"#),
        (r#""disabled":"true","tags":null"#, r#""disabled":true,"tags":{}"#),
        (r#""starts_at":"2030-01-31T08:00""#, r#""starts_at":"2030-01-31T08:00:00Z""#),
        (r#""starts_at":"2030-01-31T08:00:00Z\n""#, r#""starts_at":"2030-01-31T08:00:00Z""#),
    ] {
        check_received(&parsed(&job(sent), None, Mode::Replace).spec, &job(shown));
    }
}

/// A request as Dkron's clients send it.
const REQUEST: &str = r#"{"name":"a","schedule":"@hourly","executor":"http","executor_config":{
    "method":"POST","url":"http://a/","headers":"[\"Authorization: x\"]","body":"a=b",
    "timeout":"20","expectCode":"200","expectBody":"","debug":"true"}}"#;

#[test]
fn a_request_needs_no_command_and_comes_back_as_it_was_sent() {
    let request = parsed(REQUEST, None, Mode::Replace);
    assert_eq!(request.warnings, Vec::<String>::new());
    check_received(&request.spec, REQUEST);
    let longer = REQUEST.replace("\"debug\"", r#""command":"a | b","topic":"x","debug""#);
    assert_eq!(
        parsed(&longer, None, Mode::Replace).warnings,
        [
            "executor_config.topic: is kept, but has no effect",
            "command: has no effect without \"executor\": \"shell\"",
        ]
    );
}

#[test]
fn a_sent_value_is_shown_only_while_it_has_the_stored_meaning() {
    let first = parsed(TERRAFORM, None, Mode::Replace).spec;
    check_received(&first, TERRAFORM);
    check_received(&first, r#"{"timeout":"1m0s","env":{"A":"1","B":"2"},"zone":"UTC"}"#);
    let again = parsed(TERRAFORM, Some(&first), Mode::Replace).spec;
    assert_eq!(again, first);
    let config = |text: &str| {
        let config = r#""command":"run","timeout":"60s","env":"B=2,A=1","cwd":"","su":"","x":"1""#;
        let (old, new) = text.split_once('|').unwrap_or_default();
        format!(r#"{{"executor_config":{{{}}}}}"#, config.replace(old, new))
    };
    for (change, config) in [
        (r#""owner":"x""#, config("|")),
        (r#""timeout":"2m""#, config("60s|2m0s")),
        (r#""timeout":null"#, config(r#""timeout":"60s",|"#)),
        (r#""env":{"A":"3"}"#, config("B=2,A=1|A=3,B=2")),
        (r#""command":"other""#, config("run|other")),
        (r#""executor_config":{"timeout":"90s"}"#, config("60s|90s")),
        (r#""executor_config":{"cwd":null}"#, config(r#""cwd":"",|"#)),
        (r#""cwd":"/tmp""#, config(r#""cwd":""|"cwd":"/tmp""#)),
    ] {
        let body = format!(r#"{{"name":"a",{change}}}"#);
        let spec = parsed(&body, Some(&first), Mode::Merge).spec;
        check_received(&spec, &config);
        check_received(&spec, r#"{"timezone":"","concurrency":"","zone":"UTC"}"#);
    }
    let zone = parsed(r#"{"name":"a","timezone":"Asia/Tokyo"}"#, Some(&first), Mode::Merge).spec;
    assert_eq!(received(&zone).get("zone"), None);
    assert_eq!(received(&zone)["timezone"], "Asia/Tokyo");
}

#[test]
fn a_change_without_dkrons_keys_gives_the_job_that_a_whole_definition_gives() {
    let first = parsed(&job(""), None, Mode::Replace).spec;
    for change in [
        r#""timeout":"5m""#,
        r#""cwd":"/tmp""#,
        r#""env":{"A":"1"}"#,
        r#""payload":"a""#,
        r#""run_as_user":"ann""#,
        r#""limits":{"total_memory":"1GiB"}"#,
    ] {
        let changed = parsed(&format!(r#"{{"name":"a",{change}}}"#), Some(&first), Mode::Merge);
        assert_eq!(changed.spec, parsed(&job(change), None, Mode::Replace).spec, "{change}");
    }
}

/// Older versions stored processors only as they were sent, and the history kept the output.
#[test]
fn processors_that_were_stored_without_effect_get_one_when_they_are_sent_again() {
    let sent = job(r#""processors":{"log":{}}"#);
    let now = parsed(&sent, None, Mode::Replace).spec;
    let old = Spec { processors: Processors::default(), ..now.clone() };
    check_received(&old, &sent);
    let other = parsed(r#"{"name":"a","owner":"x"}"#, Some(&old), Mode::Merge).spec;
    check_received(&other, &sent);
    assert_eq!(other.processors, Processors::default());
    assert_eq!(parsed(&sent, Some(&old), Mode::Merge).spec, now);
    assert!(now.processors.log);
}

/// The other cluster has another time zone by default.
#[test]
fn a_received_job_keeps_its_meaning_and_spelling_everywhere() {
    let elsewhere = Context { default_zone: "Asia/Tokyo", ..context() };
    let secrets = TERRAFORM.replace("\"x\"", r#""env2""#);
    let processors = job(r#""processors":{"slack":{"url":"x"}}"#);
    for sent in [TERRAFORM, REQUEST, &secrets, &processors, &job("")] {
        let spec = parsed(sent, None, Mode::Replace).spec;
        let body = Value::Object(received(&spec)).to_string();
        let masked = Value::Object(received(&spec.masked())).to_string();
        for secret in ["B=2", "\"A\":\"1\"", "\"url\":\"x\"", "Authorization"] {
            assert!(!masked.contains(secret), "{masked}");
        }
        for (body, stored, mode) in [
            (&body, None, Mode::Replace),
            (&body, Some(&spec), Mode::Replace),
            (&body, Some(&spec), Mode::Merge),
            (&masked, Some(&spec), Mode::Replace),
            (&masked, Some(&spec), Mode::Merge),
        ] {
            let again = read(body.as_bytes(), stored, mode, None, &elsewhere).unwrap();
            assert_eq!(again.spec, spec, "{body}");
        }
    }
}

#[test]
fn the_name_comes_from_the_body_or_the_path() {
    let name = |body: &str, path: Option<&str>| {
        let draft = Draft::parse(body.as_bytes()).unwrap();
        draft.name(path).map(str::to_owned).map_err(|error| error.to_string())
    };
    assert_eq!(name("{}", Some("b")), Ok("b".into()));
    assert_eq!(name(r#"{"name":null}"#, Some("b")), Ok("b".into()));
    assert_eq!(name(r#"{"name":"b"}"#, Some("b")), Ok("b".into()));
    assert_eq!(name(r#"{"name":"b"}"#, None), Ok("b".into()));
    assert_eq!(
        name(r#"{"name":"B"}"#, Some("b")),
        Err("name: \"B\" differs from \"b\" in the path".into())
    );
    assert_eq!(name("{}", Some("-b")), Err("name: must not start with '.' or '-'".into()));
    // A stored job of another name has no effect.
    let other = Spec { name: "other".into(), ..stored() };
    assert_eq!(differences(&parsed(&job(""), Some(&other), Mode::Merge).spec), "{}");
}

#[test]
fn the_time_zone_is_stored_when_the_job_is_created() {
    let ctx = Context { default_zone: "Europe/Paris", ..context() };
    let zone = |keys: &str, stored: Option<&Spec>, mode| {
        let body = format!(r#"{{"name":"a","command":"x",{keys}}}"#);
        read(body.as_bytes(), stored, mode, None, &ctx).map(|parsed| parsed.spec.timezone)
    };
    let tokyo = Spec {
        schedule: "CRON_TZ=Asia/Tokyo * * * * *".into(),
        timezone: "Asia/Tokyo".into(),
        ..stored()
    };
    for (keys, mode, wanted) in [
        (r#""schedule":"* * * * *""#, Mode::Replace, "Europe/Paris"),
        (r#""schedule":"* * * * *","timezone":"""#, Mode::Replace, "Europe/Paris"),
        (r#""schedule":"* * * * *","timezone":"UTC""#, Mode::Replace, "UTC"),
        (r#""schedule":"* * * * *""#, Mode::Merge, "Asia/Tokyo"),
        (r#""timezone":null,"schedule":"* * * * *""#, Mode::Merge, "Europe/Paris"),
        (r#""schedule":"CRON_TZ=UTC * * * * *","timezone":"Asia/Tokyo""#, Mode::Replace, "UTC"),
        (r#""schedule":"CRON_TZ=UTC * * * * *""#, Mode::Merge, "UTC"),
        (r#""schedule":"CRON_TZ=UTC * * * * *","timezone":"UTC""#, Mode::Replace, "UTC"),
    ] {
        assert_eq!(zone(keys, Some(&tokyo), mode), Ok(wanted.into()), "{keys}");
    }
    assert!(zone(r#""timezone":"UTC""#, Some(&tokyo), Mode::Merge).is_err());
}

#[test]
fn new_jobs_get_warnings_about_probable_mistakes() {
    let ctx = Context { nodes: 3, ..context() };
    let warnings = |keys: &str, stored: Option<&Spec>| {
        let body = job(keys).replace("\"command\":\"run\",", "");
        read(body.as_bytes(), stored, Mode::Replace, None, &ctx).unwrap().warnings
    };
    let everywhere = "run_on: is not set, so the job runs on each of the 3 nodes; \"run_on\": \
                      \"any\" runs it on one";
    assert_eq!(warnings(r#""command":"x""#, None), [everywhere]);
    assert!(warnings(r#""command":"x""#, Some(&stored())).is_empty());
    assert!(warnings(r#""command":"x","run_on":"all""#, None).is_empty());
    assert!(warnings(r#""command":"x","tags":{"a":"b"}"#, None).is_empty());
    assert!(warnings(r#""command":"a | b","shell":true,"run_on":1"#, None).is_empty());
    for (key, near) in [("description", "; did you mean note?"), ("colour", "")] {
        let wanted = format!("{key}: is ignored, because no job has this key{near}");
        let keys = format!(r#""command":"x","run_on":"all","{key}":0"#);
        assert_eq!(warnings(&keys, None), [wanted]);
    }
    for (keys, wanted) in [
        (r#""catchup_max":5"#, "catchup_max: has no effect without \"catchup\": \"all\""),
        (r#""catchup_max":5,"catchup":"all""#, ""),
        (r#""catchup_window":"1h""#, ""),
        (
            r#""catchup_window":"1h","catchup":"skip""#,
            "catchup_window: has no effect without another value of catchup",
        ),
        (r#""idempotent":true"#, ""),
        (r#""retry_backoff":"5s""#, "retry_backoff: has no effect without retries"),
        (r#""retry_backoff":"5s","idempotent":true,"retries":1"#, ""),
        (
            r#""env":{"ENV_JOB_NAME":"x"}"#,
            "env.ENV_JOB_NAME: has no effect, because the agent sets it",
        ),
        (
            r#""env":{"PATH":"/opt/bin:$PATH"}"#,
            "env.PATH: \"$PATH\" is not expanded; write the whole value",
        ),
        (r#""env":{"A":"1","B":"x${A}"}"#, "env.B: \"$A\" is not expanded; write the whole value"),
        (r#""env":{"GOPATH":"~/go"}"#, "env.GOPATH: \"~\" is not expanded; write the whole value"),
        (
            r#""env":{"PGPASSFILE":"${CREDENTIALS_DIRECTORY}/pgpass"}"#,
            "env.PGPASSFILE: \"$CREDENTIALS_DIRECTORY\" is not expanded; use it in command \
             instead, with shell = bash",
        ),
        (r#""env":{"PASSWORD":"a$b$$PATHS~/"}"#, ""),
        (r#""cwd":"/home/$USER""#, "cwd: \"$USER\" is not expanded; write the whole value"),
        (r#""run_on":3"#, ""),
        (r#""limits":{"tasks":5}"#, ""),
        (r#""command":"su - db -c x","limits":{"memory":"1G"}"#, ""),
        (r#""command":"runuser -u db x","limits":{"tasks":5}"#, ""),
        (
            r#""command":"/bin/su - db -c x","limits":{"tasks":5}"#,
            "limits: su and runuser -l may move the command out of the cgroup of the run, and so \
             out of total_memory, cpu_percent and tasks; use run_as_user instead",
        ),
        (r#""run_on":"ANY""#, ""),
        (r#""run_on":4"#, "run_on: is 4, but the job can run on at most 3 nodes"),
    ] {
        let usual = if keys.contains("run_on") { "" } else { r#","run_on":"any""# };
        let command = if keys.starts_with(r#""command""#) { "" } else { r#""command":"x","# };
        let found = warnings(&format!("{command}{keys}{usual}"), None);
        assert_eq!(found.join("|"), wanted, "{keys}");
    }
    for (keys, is_never) in [
        (r#""schedule":"0 0 30 2 *""#, true),
        (r#""schedule":"@daily","expires_at":"2020-01-01T00:00:00Z""#, true),
        (r#""schedule":"@daily","expires_at":"2100-01-01T00:00:00Z""#, false),
        (
            r#""schedule":"0 0 1 1 *","starts_at":"2100-01-02T00:00:00Z",
                "expires_at":"2100-12-31T00:00:00Z""#,
            true,
        ),
    ] {
        let body = format!(r#"{{"name":"a","command":"x",{keys}}}"#);
        let never = if is_never { vec!["schedule: it never fires from now on"] } else { vec![] };
        assert_eq!(parsed(&body, None, Mode::Replace).warnings, never, "{keys}");
    }
    let read = |keys: &str| parsed(&job(keys), None, Mode::Replace);
    assert_eq!(read(r#""run_on":null"#).spec.run_on, RunOn::All);
    assert_eq!(read(r#""tags":{"role":"web:2"}"#).spec.run_on, RunOn::All);
}

#[test]
fn a_job_that_does_not_say_where_it_runs_gets_the_default() {
    for (keys, default, run_on, warns) in [
        ("", RunOn::All, RunOn::All, true),
        ("", RunOn::Any, RunOn::Any, true),
        (r#","run_on":null"#, RunOn::Any, RunOn::Any, true),
        (r#","run_on":"all""#, RunOn::Any, RunOn::All, false),
        (r#","run_on":2"#, RunOn::Any, RunOn::Count(2), false),
        (r#","tags":{"a":"b"}"#, RunOn::Any, RunOn::All, false),
        (r#","tags":{"a":"b:1"}"#, RunOn::Any, RunOn::All, false),
    ] {
        for nodes in [1, 3] {
            let context = Context { nodes, default_run_on: default, ..context() };
            let body = format!(r#"{{"name":"a","schedule":"@daily","command":"x"{keys}}}"#);
            let read = |stored, mode| read(body.as_bytes(), stored, mode, None, &context).unwrap();
            let new = read(None, Mode::Merge);
            assert_eq!(new.spec.run_on, run_on, "{keys} {default:?}");
            let is_told = new.warnings.iter().any(|warning| warning.contains("is not set"));
            assert_eq!(is_told, warns && nodes > 1, "{:?}", new.warnings);
            assert_eq!(read(Some(&new.spec), Mode::Replace).spec, new.spec, "{keys} {default:?}");
        }
    }
}

#[test]
fn a_command_is_split_into_words_or_passed_to_a_shell() {
    let argv = |keys: &str| {
        let body = format!(r#"{{"name":"a","schedule":"@hourly",{keys}}}"#);
        parsed(&body, None, Mode::Replace).spec.argv().unwrap()
    };
    assert_eq!(argv(r#""command":"a 'b c'""#), ["a", "b c"]);
    // A shell has comments and here-documents, in which a quote need not be closed.
    let script = argv(r#""command":"echo # don't","shell":true"#);
    assert_eq!(script, ["/bin/sh", "-c", "echo # don't"]);
    assert!(Spec { command: "'".into(), ..Spec::default() }.argv().is_err());
}

#[test]
fn unknown_keys_are_listed_safely() {
    let keys = r#""Name":"x","retrys":3,"x\r\ny":1,"a,b é":{}"#;
    let ignored = parsed(&job(keys), None, Mode::Replace).ignored;
    assert_eq!(ignored, ["Name", "a?b??", "retrys", "x??y"]);
    let many: Vec<String> = (0..IGNORED_MAX + 1).map(|n| format!("\"k{n}\":0")).collect();
    let ignored = parsed(&job(&many.join(",")), None, Mode::Replace).ignored;
    assert_eq!(ignored.len(), IGNORED_MAX);
    let long = format!("\"{}\":0", "k".repeat(IGNORED_MAX_CHARS + 1));
    let ignored = parsed(&job(&long), None, Mode::Replace).ignored;
    assert_eq!(ignored, ["k".repeat(IGNORED_MAX_CHARS)]);
}

#[test]
fn each_size_limit_is_enforced() {
    let text = |key: &str, length: usize| format!("\"{key}\":\"{}\"", "x".repeat(length));
    for (key, max) in [
        ("displayname", spec::LABEL_MAX_BYTES),
        ("owner", spec::LABEL_MAX_BYTES),
        ("owner_email", 1_024),
        ("note", spec::NOTE_MAX_BYTES),
    ] {
        assert!(!differences(&parsed(&job(&text(key, max)), None, Mode::Replace).spec).is_empty());
        let message = format!("{key}: is {} bytes long, at most {max} are allowed", max + 1);
        refused(&job(&text(key, max + 1)), &message);
    }
    for (key, body, max) in [
        ("cwd", r#"{"name":"a","cwd":"/X"}"#, 4_094),
        ("command", r#"{"name":"a","command":"X"}"#, 32_000),
        ("schedule", r#"{"name":"a","schedule":"X"}"#, 1_024),
        ("timezone", r#"{"name":"a","timezone":"X"}"#, spec::LABEL_MAX_BYTES),
    ] {
        let limit = if key == "cwd" { max + 1 } else { max };
        let message = format!("{key}: is {} bytes long, at most {limit} are allowed", limit + 1);
        refused(&body.replace('X', &"x".repeat(max + 1)), &message);
    }
}

#[test]
fn each_count_limit_is_enforced() {
    let texts = |key: &str, count: usize, name: usize, value: usize| {
        let pad = "n".repeat(name - 3);
        let pairs: Vec<String> =
            (0..count).map(|n| format!("\"{n:03}{pad}\":\"{}\"", "v".repeat(value))).collect();
        job(&format!("\"{key}\":{{{}}}", pairs.join(",")))
    };
    for (key, limits) in [
        ("tags", (spec::KEYS_MAX, spec::KEY_MAX_BYTES, spec::VALUE_MAX_BYTES)),
        ("metadata", (spec::KEYS_MAX, spec::KEY_MAX_BYTES, spec::VALUE_MAX_BYTES)),
        ("executor_config", (spec::KEYS_MAX, spec::KEY_MAX_BYTES, spec::PAYLOAD_MAX_BYTES)),
        ("env", (256, 256, 16_384)),
    ] {
        let (count, name, value) = limits;
        for good in [texts(key, count, 3, 1), texts(key, 1, name, 1), texts(key, 1, 3, value)] {
            parsed(&good, None, Mode::Replace);
        }
        let message = format!("{key}: has {} keys, at most {count} are allowed", count + 1);
        refused(&texts(key, count + 1, 3, 1), &message);
        let body = texts(key, 1, name + 1, 1);
        let why = read(body.as_bytes(), None, Mode::Replace, None, &context()).unwrap_err();
        let end = format!(": its key is {} bytes long, at most {name} are allowed", name + 1);
        assert!(why.ends_with(&end), "{why}");
        let message =
            format!("{key}.000: is {} bytes long, at most {value} are allowed", value + 1);
        refused(&texts(key, 1, 3, value + 1), &message);
    }
}

#[test]
fn the_size_of_the_whole_definition_is_limited() {
    let body = |length: usize| {
        let env: Vec<String> =
            ["A", "B", "C"].map(|key| format!("\"{key}\":\"{}\"", "x".repeat(16_000))).into();
        let env = env.join(",");
        let command = "x".repeat(length);
        let zone = r#""timezone":"UTC","schedule":"@hourly""#;
        format!(r#"{{"name":"a",{zone},"command":"{command}","env":{{{env}}}}}"#)
    };
    let length = |n: usize| parsed(&body(n), None, Mode::Replace).canonical.len();
    let most = 1_000 + SPEC_MAX_BYTES - length(1_000);
    assert_eq!(length(most), SPEC_MAX_BYTES);
    refused(
        &body(most + 1),
        "the job is 65537 bytes long as it is stored, at most 65536 are allowed",
    );

    // The job object of the longest definition has a limited size, and a client can send it back.
    let longest = parsed(&body(most), None, Mode::Replace).spec;
    let least = Spec { name: "a".into(), ..Spec::default() };
    let mut out = Vec::new();
    render(&least.to_bytes(), &RunTotals::default(), &mut out);
    let bound = 2 * SPEC_MAX_BYTES + out.len();
    out.clear();
    render(&longest.to_bytes(), &RunTotals::default(), &mut out);
    assert!((2 * SPEC_MAX_BYTES - 1_000..=bound).contains(&out.len()), "{} bytes", out.len());
    let again = parsed(std::str::from_utf8(&out).unwrap(), None, Mode::Replace);
    assert_eq!(again.spec, longest);
}

/// The received job object may be compact or indented, and its secrets may be masked.
#[test]
fn sending_back_a_received_job_changes_nothing() {
    for seed in 0..3_000 {
        let mut rng = Rng::new(seed);
        let spec = random_spec(&mut rng);
        let totals = random_totals(&mut rng);
        let shown = if rng.chance(1, 2) { spec.clone() } else { spec.masked() };
        let mut body = Vec::new();
        render(&shown.to_bytes(), &totals, &mut body);
        if rng.chance(1, 2) {
            body = pretty(&body);
        }
        let ctx = Context { nodes: 3, ..context() };
        for mode in [Mode::Replace, Mode::Merge] {
            let path = rng.chance(1, 2).then_some(spec.name.as_str());
            let read = read(&body, Some(&spec), mode, path, &ctx);
            let read = read.unwrap_or_else(|why| panic!("seed {seed}: {why}\n{spec:?}"));
            assert_eq!(read.spec, spec, "seed {seed} {mode:?}");
            assert!(read.ignored.is_empty(), "seed {seed}: {:?}", read.ignored);
        }
    }
}

/// The other cluster does not know the job.
#[test]
fn sending_a_received_job_to_another_cluster_creates_the_same_job() {
    for seed in 0..1_000 {
        let mut rng = Rng::new(seed);
        let spec = random_spec(&mut rng);
        let mut body = Vec::new();
        render(&spec.to_bytes(), &RunTotals::default(), &mut body);
        let read = read(&body, None, Mode::Replace, None, &context());
        let read = read.unwrap_or_else(|why| panic!("seed {seed}: {why}\n{spec:?}"));
        assert_eq!(read.spec, spec, "seed {seed}");
    }
}

#[test]
fn damaged_bodies_and_stored_bytes_never_panic() {
    for seed in 0..3_000 {
        let mut rng = Rng::new(seed);
        let spec = random_spec(&mut rng);
        let mut bytes = spec.to_bytes();
        for _ in 0..1 + rng.below(3) {
            let at = rng.below(bytes.len() as u64) as usize;
            match rng.below(3) {
                0 => bytes[at] = rng.next_u64() as u8,
                1 => {
                    bytes.remove(at);
                }
                _ => bytes.insert(at, b"{}[]\",:\\0n-"[rng.below(11) as usize]),
            }
        }
        if let Ok(read) = read(&bytes, Some(&spec), Mode::Merge, None, &context()) {
            assert_eq!(Spec::from_bytes(&read.canonical), Ok(read.spec), "seed {seed}");
        }
        // If damaged bytes are accepted, they must be the canonical form of another definition.
        // A NUL in the note is repaired.
        let has_nul = bytes.windows(6).any(|escape| escape == br"\u0000");
        if let Ok(read) = Spec::from_bytes(&bytes)
            && !has_nul
        {
            assert_eq!(read.to_bytes(), bytes, "seed {seed}");
        }
        Pretty::default().feed(&bytes, &mut Vec::new());
    }
}

/// A value of any type under any key gives an error message or a job that can be stored.
#[test]
fn any_value_under_any_key_is_refused_or_stored() {
    let keys: Vec<String> = shown(&stored()).into_iter().map(|(key, _)| key).collect();
    for seed in 0..3_000 {
        let mut rng = Rng::new(seed);
        let mut object = json::read_object(job("").as_bytes()).unwrap();
        for _ in 0..1 + rng.below(3) {
            let key = &keys[rng.below(keys.len() as u64) as usize];
            object.insert(key.clone(), random_value(&mut rng, &keys, 0));
        }
        let body = Value::Object(object).to_string();
        let stored = stored();
        for (stored, mode) in [(None, Mode::Replace), (Some(&stored), Mode::Merge)] {
            match read(body.as_bytes(), stored, mode, None, &context()) {
                Ok(read) => {
                    let again = Spec::from_bytes(&read.canonical);
                    assert_eq!(again, Ok(read.spec), "seed {seed}: {body}");
                }
                Err(why) => {
                    assert!(why.len() < 1_000, "seed {seed}: {why}");
                    assert!(!why.contains(char::is_control), "seed {seed}: {why}");
                }
            }
        }
    }
}

fn random_value(rng: &mut Rng, keys: &[String], depth: u32) -> Value {
    match rng.below(if depth < 2 { 9 } else { 7 }) {
        0 => Value::Null,
        1 => rng.chance(1, 2).into(),
        2 => rng.below(20_000).into(),
        3 => (rng.below(1_000) as f64 / 7.0 - 50.0).into(),
        4 => ["all", "true", "90s", "5", "CRON_TZ=UTC x", "2030-01-01T00:00:00Z", "A=1,B=2", "/x"]
            [rng.below(8) as usize]
            .into(),
        5 => MASK.into(),
        6 => random_text(rng, 200).into(),
        7 => Value::Array((0..rng.below(3)).map(|_| random_value(rng, keys, depth + 1)).collect()),
        _ => (0..rng.below(4))
            .map(|_| {
                let key = match rng.below(3) {
                    0 => random_text(rng, 5),
                    _ => keys[rng.below(keys.len() as u64) as usize].clone(),
                };
                (key, random_value(rng, keys, depth + 1))
            })
            .collect::<Map<_, _>>()
            .into(),
    }
}
