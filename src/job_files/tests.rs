//! Files and directories with jobs.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use bellwether_job::testing::context;

use super::directories::{ENTRIES_MAX, JobDirs, Reading};
use super::*;
use bellwether_crontab::Dialect;
use bellwether_crontab::session::StricterUmasks;

fn debian() -> ImportRules {
    cron::rules_of(Dialect::Debian)
}

/// Checks `text`, in which `|` ends a line.
fn checked(text: &str, kind: FileKind<'_>) -> CheckedFile {
    let source = Source { node: "n".into(), path: "/d/shop".into() };
    check(text.replace('|', "\n").as_bytes(), &source, kind, &StricterUmasks::default(), &context())
}

#[test]
fn every_error_is_found_at_once_and_none_that_only_follows_from_another() {
    let rules = debian();
    let applied = FileKind::Applied;
    let cron = FileKind::Cron(&rules);
    let good = "schedule = @daily|command = x";
    for (text, kind, wanted) in [
        ("[a]|schedule = 61 * * * *|command = 'x|timeout = soon|cwd = tmp", applied, "2 3 4 5"),
        ("[a b]|retries = 101|[c]|command = x", applied, "1 1 1 2 3"),
        ("[a]|scedule = @daily|command = x|keep = 99999", applied, "2 4"),
        ("[a]|schedule = @daily|unit = a.timer|keep = 99999", applied, "3 4"),
        ("[a]|parent_job = a|command = x", applied, "2"),
        ("[a]|parent_job = elsewhere|command = x", applied, ""),
        ("[a]|parent_job = elsewhere|command = x", FileKind::Jobs, "2"),
        ("[a]|parent_job = b|command = x|[b]|schedule = x|command = x", FileKind::Jobs, "5"),
        ("[a]|parent_job = b|command = x|[b]|parent_job = a|command = x", applied, "2"),
        (&format!("[a]|{good}|ephemeral = true|[b]|parent_job = a|command = x"), applied, "6"),
        (&format!("[a]|{good}|lock = l|[b]|{good}|lock = l|lock_slots = 2"), applied, "9"),
        (&format!("[a]|{good}|[a]|{good}"), applied, "4"),
        (
            &format!("[a]|{good}|tags.a = b|notify.command = x|ephemeral = true"),
            FileKind::Jobs,
            "4 5 6",
        ),
        (&format!("[{}]|{good}", "a".repeat(128)), FileKind::Jobs, "1"),
        (&format!("[a]|{good}|disabled = TRUE"), FileKind::Jobs, ""),
        ("@daily root a|#@daily root off|#DISABLED#5 3 * * * root off|", cron, ""),
        ("\u{feff}@daily root a|", cron, ""),
        ("#Ansible: ping 10μs|@daily root a|@daily root /bin/b\u{430}ckup|", cron, ""),
        ("@daily root a|61 * * * * root b|@daily root c|", cron, "2"),
        ("@daily root a|@daily root b", cron, "2"),
        ("@daily root a\r|", cron, "1"),
    ] {
        let errors = checked(text, kind).errors;
        let lines: Vec<String> = errors.iter().map(|(line, _)| line.to_string()).collect();
        assert_eq!(lines.join(" "), wanted, "{text}: {errors:#?}");
    }
}

#[test]
fn a_check_without_a_cluster_has_no_warnings_about_the_number_of_its_nodes() {
    let source = Source { node: "n".into(), path: "/d/shop".into() };
    let local = local_context(context().zones, Wall(0));
    let text = b"[a]\nschedule = @daily\ncommand = x\nrun_on = 3\n";
    let checked = check(text, &source, FileKind::Applied, &StricterUmasks::default(), &local);
    assert_eq!((checked.jobs.len(), checked.warnings), (1, Vec::new()));
}

#[test]
fn a_trap_is_found_with_its_line() {
    let block = "shell = true|command <<END|echo one";
    let next = "[b]|schedule = @daily|shell = true|command <<END|echo two|END";
    for (entries, traps, warnings) in [
        (&*format!("{block}|END|{next}"), "", ""),
        (&format!("{block}|END |{next}"), "6", ""),
        (&format!("{block}|\tEND|{next}"), "6", ""),
        (&format!("{block}|{next}"), "9", ""),
        (&format!("{block}|cat << EOF|END of it|EOF|END"), "", ""),
        (&format!("{block}|psql -c 'DO $$ BEGIN|  END|$$'|END"), "", ""),
        ("command = dump > /srv/a.sql", "3", ""),
        ("command = dump > /srv/a-$(date +%F).sql", "3", ""),
        ("command = dump >a-$(date +%F).sql", "3", ""),
        ("command = echo hi>/tmp/a", "3", ""),
        ("command = pip install a>=1", "3", ""),
        ("command = dump > a.sql && gzip a.sql", "3", ""),
        ("command = dump 2>&1 >>log", "3", ""),
        ("command = dump >/dev/null 2>err", "3", ""),
        ("command = dump >& log", "3", ""),
        ("command = load < a.sql", "3", ""),
        ("command = dump > 2", "3", ""),
        ("command = dump > /dev/null 2>&1 <&-", "", ""),
        ("command = dump '>' a", "", ""),
        ("command = rm -f /a/*.tmp", "3", ""),
        ("command = rm -f /a/*.tmp|shell = false", "", ""),
        ("command = dump && upload", "3", ""),
        ("command <<END|dump|upload|END", "3", ""),
        ("command <<END|dump|upload|END|shell = true", "", ""),
        ("command = dump > a  # why|shell = true", "", ""),
        ("command = x|env.TARGET = /srv/backup  # the big disk", "4", ""),
        ("command = x|note = see ticket #5|env.COLOR = # 1", "", ""),
        ("command = x|note <<END|a # b|END", "", ""),
    ] {
        let found = checked(&format!("[a]|schedule = @daily|{entries}"), FileKind::Jobs);
        let lines = |all: &[FileError]| Vec::from_iter(all.iter().map(|it| it.0.to_string()));
        assert_eq!(lines(&found.traps).join(" "), traps, "{entries}: {found:#?}");
        assert_eq!(lines(&found.warnings).join(" "), warnings, "{entries}: {found:#?}");
        assert!(found.errors.is_empty() && !found.jobs.is_empty(), "{entries}: {found:#?}");
    }
    let errors = checked("[a]|user = ann", FileKind::Jobs).errors;
    assert!(errors[0].1.contains("run_as_user"), "{errors:?}");
    let errors = checked("17 * * * * test -x /srv/x|", FileKind::Cron(&debian())).errors;
    assert!(errors[0].1.contains("\"test\" is read as the user"), "{errors:?}");
}

#[test]
fn a_line_keeps_its_name_unless_it_runs_something_else() {
    let rules = debian();
    let last_name = |text: &str| {
        let checked = checked(text, FileKind::Cron(&rules));
        assert_eq!(checked.errors, [], "{text}");
        checked.jobs.last().expect("a job").1.name.clone()
    };
    let plain = "15 2 * * * root php artisan a|";
    let named = "#Ansible: nightly dump|15 2 * * * root dump|";
    let long = |end: &str| format!("# Name: {} {end}|@daily root dump|", "long ".repeat(8));
    assert_eq!(last_name(named), "nightly-dump.shop.n");
    for (before, after, is_same) in [
        (plain, "45 3 * * 1 root php artisan a|", true),
        (plain, "A=b|# why|@daily root php artisan b|15 2 * * * root php artisan a|", true),
        (plain, "#Ansible: None|15 2 * * * root php artisan a|", true),
        (plain, "15 2 * * * root php artisan b|", false),
        (plain, "15 2 * * * ann php artisan a|", false),
        (plain, &plain.repeat(2), false),
        (
            "1 1 * * * root a|2 2 * * * root a|",
            "@daily root a|1 1 * * * root a|2 2 * * * root a|",
            true,
        ),
        ("2 2 * * * root a|1 1 * * * root a|", "1 1 * * * root a|2 2 * * * root a|", false),
        (named, "#Ansible: nightly dump|@daily ann dump --all|", true),
        (&long("a"), &long("b"), false),
    ] {
        assert_eq!(last_name(before) == last_name(after), is_same, "{after}");
    }
}

#[test]
fn following_cron_changes_what_a_line_does_and_not_its_name() {
    let rules = debian();
    let source = Source { node: "n".into(), path: "/d/shop".into() };
    let guard = "@daily root [ -x a ] && a";
    let skip = "|| { [ $? = 1 ] && exit 199; exit 2; }";
    let wrapped = format!("[ -x a ] {skip} && a");
    for (text, wanted) in [
        ("@daily root a", "Skip 300 a"),
        ("BELLWETHER_CATCHUP=all|@daily root a", "All 60 a"),
        ("BELLWETHER_CATCHUP=latest|@daily root a", "Latest 60 a"),
        ("BELLWETHER_CATCHUP=skip|@daily root a", "Skip 300 a"),
        ("@daily root a|BELLWETHER_CATCHUP=all", "Skip 300 a"),
        ("BELLWETHER_CATCHUP=yes|@daily root a", "error"),
        ("@reboot root b|@daily root a", "trap, Skip 300 a"),
        (guard, &format!("Skip 300 {wrapped}")),
        (&format!("SHELL=/bin/tcsh|{guard}"), "remark, Skip 300 [ -x a ] && a"),
        (&format!("{guard} && b"), "remark, Skip 300 [ -x a ] && a && b"),
        ("@daily root a &>b", "remark, Skip 300 a &>b"),
        ("SHELL=/bin/bash|@daily root a &>b", "Skip 300 a &>b"),
    ] {
        let bytes = format!("{text}|").replace('|', "\n").into_bytes();
        let found =
            check(&bytes, &source, FileKind::Cron(&rules), &StricterUmasks::default(), &context());
        let mut parts = vec!["error".to_owned(); found.errors.len()];
        parts.extend(vec!["trap".to_owned(); found.traps.len()]);
        parts.extend(vec!["remark".to_owned(); found.warnings.len()]);
        for (_, Spec { catchup, start_deadline, command, .. }) in &found.jobs {
            parts.push(format!("{catchup:?} {} {command}", start_deadline.as_secs()));
        }
        assert_eq!(parts.join(", "), wanted, "{text}: {found:#?}");
    }
}

#[test]
fn the_source_of_a_job_says_whether_its_file_is_a_crontab() {
    let rules = cron::rules_of(Dialect::Cronie);
    let cron = FileKind::Cron(&rules);
    for (path, kind, text, wanted) in [
        ("/d/a", cron, "@daily root a\n", Some(true)),
        ("/d.conf/a.cron", cron, "@daily root a\n", Some(true)),
        ("/d/a.conf", cron, "@daily root a\n", None),
        ("/d/a.conf", FileKind::Jobs, "[a]\nschedule = @daily\ncommand = a\n", Some(false)),
    ] {
        let source = Source { node: "n".into(), path: path.into() };
        let CheckedFile { jobs, errors, .. } =
            check(text.as_bytes(), &source, kind, &StricterUmasks::default(), &context());
        let stored = jobs.first().and_then(|(_, spec)| Source::of(&spec.to_bytes()));
        assert_eq!(stored.map(|it| it.is_crontab()), wanted, "{path}");
        assert_eq!(errors.is_empty(), wanted.is_some(), "{path}: {errors:?}");
    }
}

#[test]
fn a_crontab_is_told_from_a_job_file() {
    for (text, wanted) in [
        ("A=b\n*/5 * * * * root a\n", true),
        ("@daily root [ -x a ] && a\n", true),
        ("[a]\ncommand <<END\n1 + 1\nEND\n", false),
        ("schedule = @daily\n", false),
        ("", false),
    ] {
        assert_eq!(is_crontab(text.as_bytes()), wanted, "{text}");
    }
}

#[test]
fn a_directory_with_too_many_entries_keeps_its_jobs() {
    let dir = tempfile::tempdir().unwrap();
    let dirs = JobDirs { jobs: Some(dir.path().into()), ..JobDirs::default() };
    for number in 0..=ENTRIES_MAX {
        if number == ENTRIES_MAX {
            assert!(dirs.read("n", None, &context()).files.is_empty());
        }
        fs::write(dir.path().join(format!(".{number}")), "").unwrap();
    }
    let reading = dirs.read("n", None, &context());
    assert_eq!(reading.files.kept, [dir.path().to_str().unwrap()]);
    assert!(reading.errors[0].message.contains("more than 4096"), "{:?}", reading.errors);
}

/// The line after the jobs has an error, which shows whether it was read.
#[test]
fn nothing_is_read_beyond_the_limits_of_a_node() {
    let lines = |count| String::from_iter((0..count).map(|at| format!("@daily root a {at}\n")));
    let section = |at| format!("[j{at}]\nschedule = @daily\ncommand = a\n");
    let sections = |count| String::from_iter((0..count).map(section));
    let variables = String::from_iter((0..90).map(|at| format!("V{at}={}\n", "x".repeat(100))));
    let wrong = "61 * * * * root a\n";
    for (files, excess, wrong_lines) in [
        (vec![("a", lines(1_000) + "@reboot root a\n")], None, 0),
        (vec![("a", lines(1_000) + wrong)], None, 1),
        (vec![("a", lines(1_001) + wrong)], Some("a"), 0),
        (vec![("a", variables + &lines(100) + wrong)], Some("a"), 0),
        (vec![("a", lines(600)), ("b", lines(401)), ("c", wrong.into())], Some("b"), 0),
        (vec![("a", lines(600)), ("b", lines(401) + wrong)], None, 1),
        (vec![("a", wrong.repeat(5_000))], None, 1_001),
        (vec![("a.conf", sections(1_000) + wrong)], None, 1),
        (vec![("a.conf", sections(1_001) + wrong), ("b", wrong.into())], Some("a.conf"), 0),
    ] {
        let [jobs, cron] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        for (name, text) in &files {
            let dir = if name.ends_with(".conf") { jobs.path() } else { cron.path() };
            fs::write(dir.join(name), text).unwrap();
            fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o644)).unwrap();
        }
        for dir in [&jobs, &cron] {
            fs::set_permissions(dir, fs::Permissions::from_mode(0o755)).unwrap();
        }
        let dirs = JobDirs { jobs: Some(jobs.path().into()), cron: Some(cron.path().into()) };
        let reading = dirs.read("n", None, &context());
        let case = Vec::from_iter(files.iter().map(|(name, text)| (name, text.lines().count())));
        let (of_lines, of_dirs): (Vec<_>, Vec<_>) =
            reading.errors.iter().partition(|error| error.line.is_some());
        assert_eq!(of_lines.len(), wrong_lines, "{case:?}");
        let Some(name) = excess else {
            assert!(of_dirs.is_empty(), "{case:?}: {of_dirs:?}");
            continue;
        };
        assert!(reading.files.files.is_empty() && reading.files.kept.len() == 2, "{case:?}");
        let end = format!("/{name} passes that limit");
        assert!(of_dirs[0].message.ends_with(&end), "{case:?}: {of_dirs:?}");
    }
}

#[test]
fn a_file_that_ends_within_a_line_is_taken_only_at_a_reload() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.conf");
    let dirs = JobDirs { jobs: Some(dir.path().into()), ..JobDirs::default() };
    let mut reading = Reading::default();
    for (command, is_reload, is_taken) in [
        ("rm -r /srv/tmp\n", false, true),
        ("rm -r /srv", false, false),
        ("rm -r /srv", false, false),
        ("rm -r /srv", true, true),
        ("rm -r /srv", false, true),
        ("rm -r /srv", false, true),
        ("rm -r /", false, false),
    ] {
        fs::write(&path, format!("[a]\nschedule = @daily\ncommand = {command}")).unwrap();
        for path in [dir.path(), &path] {
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        }
        reading = dirs.read("n", (!is_reload).then_some(&reading), &context());
        let found = (reading.files.files.len(), reading.files.kept.len());
        assert_eq!(found, if is_taken { (1, 0) } else { (0, 1) }, "{command:?} {is_reload}");
    }
}

#[test]
fn a_line_gets_the_umask_of_cron_where_that_is_stricter_and_keeps_its_name() {
    let root = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(root.path().join(name), text).unwrap();
    fs::create_dir_all(root.path().join("etc/pam.d")).unwrap();
    write("etc/pam.d/cron", "session optional pam_umask.so\n");
    write("etc/passwd", "root:x:0:0:::\nann:x:7:7:::\nbob:x:8:100:::\n");
    write("etc/group", "root:x:0:\nann:x:7:\nbob:x:8:\n");
    let rules = debian();
    let kind = FileKind::Cron(&rules);
    let source = Source { node: "n".into(), path: "/d/shop".into() };
    for (mask, text, wanted) in [
        ("077", "@daily root dump\n", "umask 077; dump"),
        ("077", "@daily ann dump\n", "umask 027; dump"),
        ("077", "@daily bob dump\n", "umask 077; dump"),
        ("077", "SHELL=/usr/bin/python3\n@daily root dump\n", "dump"),
        ("022", "@daily ann dump\n", "dump"),
        ("002", "@daily root dump\n", "dump"),
    ] {
        write("etc/login.defs", &format!("UMASK {mask}\nUSERGROUPS_ENAB yes\n"));
        let umasks = StricterUmasks::read(root.path(), Dialect::Debian);
        let (_, spec) = &check(text.as_bytes(), &source, kind, &umasks, &context()).jobs[0];
        assert_eq!(spec.command, wanted, "{mask}: {text}");
        assert_eq!(spec.name, checked(text, kind).jobs[0].1.name, "{mask}: {text}");
    }
}
