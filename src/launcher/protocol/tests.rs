use std::assert_matches;

use bellwether_base::buffer::KEEP_MAX_BYTES;
use bellwether_base::exec::ProcessLimits;
use bellwether_base::exec::order::{
    EndCause, Exit, ExitStatus, Process, Program, SpawnExtras, SpawnOrder, StartFailure,
    StartStage, TAIL_MAX_BYTES,
};
use bellwether_base::exec::policy::UnitGrants;
use bellwether_base::ident::BootId;
use bellwether_base::rng::Rng;
use bellwether_base::time::Wall;

use super::*;
use crate::testing::{order, run};

const SPAWN: u8 = 2;
const KILL: u8 = 3;
const ACK: u8 = 4;
const WELCOME: u8 = 65;
const LISTED: u8 = 66;
const LISTED_ALL: u8 = 67;
const RUN: u8 = 68;
const REFUSED: u8 = 69;

fn commands() -> Vec<LauncherCommand> {
    let words = Program::Words(vec!["a b".into(), String::new(), "é".into()]);
    let full = SpawnOrder {
        env: vec![("A".into(), "b=c".into()), ("B".into(), String::new())],
        cwd: Some("/tmp".into()),
        timeout_ms: u64::MAX,
        extras: Box::new(SpawnExtras {
            input: "é\n".into(),
            output_limit: Some(5),
            user: "www-data".into(),
            limits: ProcessLimits { nice: Some(1), ..ProcessLimits::default() },
            run_limits: bellwether_base::exec::RunLimits { tasks: Some(2), ..Default::default() },
            secrets: vec![bellwether_base::exec::secret::SecretRequest {
                name: "a".into(),
                variable: None,
            }],
            kills_leftovers: true,
            uid: Some(33),
            unit: "a.service".into(),
        }),
        ..order(2, Program::Shell("exit 1".into()))
    };
    vec![
        LauncherCommand::Spawn(order(1, words)),
        LauncherCommand::Spawn(full),
        LauncherCommand::Kill(run(3)),
        LauncherCommand::Ack(run(u64::MAX)),
    ]
}

fn entries() -> Vec<(RunId, ListedRun)> {
    let process = Process { pid: 7, start_ticks: 8, boot: BootId(9) };
    let exit = Exit {
        status: ExitStatus::Signal(9),
        cause: EndCause::TimedOut,
        started: Wall(-1),
        finished: Wall(2),
        duration_ms: 3,
        cpu_ms: 4,
        max_rss_bytes: 5,
        output_bytes: 6,
        tail: vec![0xff; TAIL_MAX_BYTES],
    };
    let failure = StartFailure { stage: StartStage::Directory, errno: 2, at: Wall(7) };
    vec![
        (run(1), ListedRun::Running(process, Wall(5))),
        (run(2), ListedRun::Ended(exit)),
        (run(3), ListedRun::Failed(failure)),
    ]
}

fn requests() -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_hello(VERSION, &mut bytes);
    for command in commands().iter() {
        encode_command(command, &mut bytes).unwrap();
    }
    bytes
}

fn read_requests(chunks: &[&[u8]]) -> Result<Vec<LauncherRequest>, ProtocolError> {
    let mut reader = RequestReader::default();
    let mut found = Vec::new();
    for chunk in chunks {
        reader.push(chunk);
        while let Some(request) = reader.next()? {
            found.push(request);
        }
    }
    Ok(found)
}

fn read_events(bytes: &[u8]) -> Result<Vec<LauncherEvent>, ProtocolError> {
    let mut reader = EventReader::default();
    let mut found = Vec::new();
    reader.push(bytes);
    while let Some(event) = reader.next()? {
        found.push(event);
    }
    Ok(found)
}

fn replies(list: &[LauncherReply]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for reply in list.iter() {
        encode_answer(reply, &mut bytes);
    }
    bytes
}

#[test]
fn commands_are_read_as_they_were_written_wherever_the_stream_is_cut() {
    let bytes = requests();
    let wanted: Vec<LauncherRequest> = [LauncherRequest::Hello(VERSION)]
        .into_iter()
        .chain(commands().into_iter().map(LauncherRequest::Command))
        .collect();
    for cut in 0..=bytes.len() {
        let (start, end) = bytes.split_at(cut);
        assert_eq!(read_requests(&[start, end]).as_ref(), Ok(&wanted), "cut at {cut}");
    }
    let single: Vec<&[u8]> = bytes.chunks(1).collect();
    assert_eq!(read_requests(&single), Ok(wanted));
}

#[test]
fn a_welcome_is_assembled_and_changes_follow() {
    let listed = entries().into_iter().map(|(run, entry)| LauncherReply::Listed(run, entry));
    let mut list = vec![LauncherReply::Welcome(Instance(9))];
    list.extend(listed);
    list.push(LauncherReply::ListedAll);
    list.extend(entries().into_iter().map(|(run, entry)| LauncherReply::Run(run, entry)));
    list.push(LauncherReply::Refused(run(4)));
    let mut wanted = vec![LauncherEvent::Welcome { instance: Instance(9), table: entries() }];
    wanted.extend(entries().into_iter().map(|(run, entry)| LauncherEvent::Run(run, entry)));
    wanted.push(LauncherEvent::Refused(run(4)));
    assert_eq!(read_events(&replies(&list)), Ok(wanted));
}

#[test]
fn replies_out_of_order_or_of_another_version_end_the_connection() {
    let welcome = LauncherReply::Welcome(Instance(1));
    let run_7 = run(7);
    let entry = entries().remove(0).1;
    let version = |agent, launcher| ProtocolError::Version { agent, launcher };
    for (list, wanted) in [
        (vec![LauncherReply::ListedAll], ProtocolError::Order(LISTED_ALL)),
        (vec![LauncherReply::Refused(run_7)], ProtocolError::Order(REFUSED)),
        (vec![welcome.clone(), welcome.clone()], ProtocolError::Order(WELCOME)),
        (
            vec![welcome.clone(), LauncherReply::Run(run_7, entry.clone())],
            ProtocolError::Order(RUN),
        ),
        (
            vec![welcome.clone(), LauncherReply::ListedAll, LauncherReply::Listed(run_7, entry)],
            ProtocolError::Order(LISTED),
        ),
        (vec![LauncherReply::Mismatch { agent: 1, launcher: 2 }], version(1, 2)),
    ] {
        assert_eq!(read_events(&replies(&list)), Err(wanted), "{list:?}");
    }
    let mut newer = replies(&[welcome]);
    newer[5] = 77;
    let invalid = ProtocolError::Payload(WELCOME, DecodeError::Invalid("version"));
    assert_eq!(read_events(&newer), Err(invalid));
    let failed = ListedRun::Failed(StartFailure { stage: StartStage::Exec, errno: 0, at: Wall(0) });
    let mut many = vec![LauncherReply::Welcome(Instance(1))];
    many.resize(LISTED_MAX + 2, LauncherReply::Listed(run_7, failed));
    assert!(read_events(&replies(&many[..=LISTED_MAX])).is_ok());
    assert_eq!(read_events(&replies(&many)), Err(ProtocolError::TooMany));
}

#[test]
fn hostile_frames_are_refused() {
    let raw = |length: u32, kind: u8, payload: &[u8]| {
        [&length.to_le_bytes()[..], &[kind], payload].concat()
    };
    let hello = raw(4, HELLO, &VERSION.to_le_bytes());
    let after = |frame: Vec<u8>| [hello.clone(), frame].concat();
    let max = PAYLOAD_MAX_BYTES;
    for (bytes, wanted) in [
        (raw(0, KILL, &[]), ProtocolError::Order(KILL)),
        (after(hello.clone()), ProtocolError::Order(HELLO)),
        (raw(5, HELLO, &[0; 5]), ProtocolError::Payload(HELLO, DecodeError::Trailing)),
        (
            after(raw(0, WELCOME, &[])),
            ProtocolError::Payload(WELCOME, DecodeError::Invalid("kind")),
        ),
        (after(raw(15, KILL, &[1; 15])), ProtocolError::Payload(KILL, DecodeError::Short)),
        (after(raw(16, ACK, &[0; 16])), ProtocolError::Payload(ACK, DecodeError::Invalid("node"))),
        (after(raw(max as u32 + 1, SPAWN, &[])), ProtocolError::TooLong(max + 1)),
        (
            after(raw(max as u32, SPAWN, &vec![0xff; max])),
            ProtocolError::Payload(SPAWN, DecodeError::Invalid("program")),
        ),
    ] {
        assert_eq!(read_requests(&[&bytes]), Err(wanted));
    }
    // A whole megabyte may come; one byte less of it is not yet a frame.
    let big = after(raw(max as u32, SPAWN, &vec![0; max - 1]));
    assert_eq!(read_requests(&[&big]), Ok(vec![LauncherRequest::Hello(VERSION)]));
}

#[test]
fn an_order_that_fits_no_frame_is_not_written() {
    let mut bytes = Vec::new();
    let fits = order(1, Program::Shell("x".repeat(PAYLOAD_MAX_BYTES - 200)));
    encode_command(&LauncherCommand::Spawn(fits), &mut bytes).unwrap();
    let before = bytes.len();
    let large = order(1, Program::Shell("x".repeat(PAYLOAD_MAX_BYTES)));
    let reply = encode_command(&LauncherCommand::Spawn(large), &mut bytes);
    assert_matches!(reply, Err(ProtocolError::TooLong(_)));
    assert_eq!(bytes.len(), before);
}

#[test]
fn damaged_streams_never_panic() {
    for seed in 0..2_000 {
        let mut rng = Rng::new(seed);
        let mut bytes = requests();
        for _ in 0..=rng.below(4) {
            let at = rng.below(bytes.len() as u64) as usize;
            bytes[at] = rng.next_u64() as u8;
        }
        let cut = rng.below(bytes.len() as u64) as usize;
        let (start, end) = bytes.split_at(cut);
        // Either outcome is right; the seed is shown by a panic's place in the loop.
        let outcome = std::panic::catch_unwind(|| read_requests(&[start, end]).is_ok());
        assert!(outcome.is_ok(), "seed {seed}");
    }
}

#[test]
fn a_reader_gives_its_memory_back() {
    let mut reader = RequestReader::default();
    let mut bytes = Vec::new();
    encode_hello(VERSION, &mut bytes);
    let big = order(1, Program::Shell("x".repeat(500_000)));
    encode_command(&LauncherCommand::Spawn(big), &mut bytes).unwrap();
    reader.push(&bytes);
    assert!(reader.next().unwrap().is_some() && reader.next().unwrap().is_some());
    assert_eq!(reader.buffered(), 0);
    assert!(reader.bytes.capacity() <= KEEP_MAX_BYTES);
}

#[test]
fn a_policy_ends_after_its_last_part_that_is_not_empty() {
    let secrets = Some(vec![("a".into(), vec!["b".into()])]);
    let units = UnitGrants { patterns: vec!["c*".into()], timers: Vec::new() };
    for (status, bytes) in [
        (PolicyStatus::default(), 11),
        (PolicyStatus { secrets, units, ..PolicyStatus::default() }, 44),
        (PolicyStatus { moved_lines: Some([].into()), ..PolicyStatus::default() }, 24),
        (PolicyStatus { moved_lines: Some([1, 2].into()), ..PolicyStatus::default() }, 40),
        (PolicyStatus { moved_jobs: ["a".into(), "b".into()].into(), ..Default::default() }, 38),
    ] {
        let policy = LauncherReply::Policy(status);
        assert_eq!(policy.to_bytes().len(), bytes, "{policy:?}");
        assert_eq!(LauncherReply::from_bytes(&policy.to_bytes()), Ok(policy));
    }
}
