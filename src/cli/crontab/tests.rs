//! Whole crontabs, and whole systems in a temporary directory.

use std::os::unix::fs::{PermissionsExt, symlink};

use bellwether_job::format::file;

use super::*;
use crate::tests::command_line;
use bellwether_crontab::ImportedJob;
use bellwether_crontab::line::DEBIAN_TEXT_MAX_BYTES;
use bellwether_crontab::read::{CRONIE_MAX, DEBIAN_LINES_MAX, JOBS_MAX_BYTES, LINES_MAX};

fn debian() -> ImportRules {
    ImportRules::new(Dialect::Debian)
}

fn cronie() -> ImportRules {
    ImportRules::new(Dialect::Cronie)
}

/// Each job as its name and values, apart from those that most jobs have.
fn brief(crontab: &Crontab) -> String {
    let job = |job: &ImportedJob| {
        let is_usual = |(key, value): &&(String, String)| match key.as_str() {
            "shell" => value == "true",
            "env.PATH" => value.starts_with("/usr/bin:/bin"),
            "env.LANG" => value.is_empty(),
            _ => false,
        };
        let keys = job.keys.iter().filter(|pair| !is_usual(pair));
        let keys = keys.map(|(key, value)| match key.as_str() {
            "schedule" | "command" => value.clone(),
            _ => format!("{key}={value}"),
        });
        format!("[{}] {}", job.name, keys.collect::<Vec<_>>().join(" | "))
    };
    crontab.jobs.iter().map(job).collect::<Vec<_>>().join("\n")
}

#[track_caller]
fn check_remarks(found: &[String], wanted: &[&str]) {
    assert_eq!(found.len(), wanted.len(), "{found:?}");
    for (remark, part) in found.iter().zip(wanted) {
        assert!(remark.contains(part), "no {part:?} in {remark}");
    }
}

#[track_caller]
fn check(rules: &ImportRules, text: impl AsRef<[u8]>, jobs: &str, remarks: &[&str]) {
    let crontab = read_crontab(text.as_ref(), rules);
    let mut imported = Imported::default();
    imported.add("f", "web1", &crontab);
    assert_eq!(brief(&crontab), jobs, "{:?}", imported.remarks);
    check_remarks(&imported.remarks, remarks);
    assert_eq!(file::parse(imported.text.as_bytes()).map(|all| all.len()), Ok(crontab.jobs.len()));
}

#[test]
fn the_comments_of_tools_give_neither_names_nor_notes() {
    let text = "#Ansible: None\n@daily a\n#~ MAGENTO END 0123\n@daily b\n#DISABLED#5 3 * * * c\n";
    check(&debian(), text, "[a] @daily | a\n[b] @daily | b", &["f:5: left out: it is a comment"]);
    let rules = ImportRules { takes_disabled: true, ..debian() };
    let wanted = "[c] 5 3 * * * | c | disabled=true";
    check(&rules, "#DISABLED#5 3 * * * c\n", wanted, &["the job is disabled"]);
}

#[test]
fn a_line_becomes_a_job_with_what_cron_adds() {
    let text = "SHELL=/bin/bash\nCRON_TZ=Europe/Paris\nHOME=/srv\n# Name: report\n# For Ann\n\
                @daily mail -s \\%d ann%Hello%there\n";
    let rules = ImportRules { user: "alice".into(), ..cronie() };
    let mut out = String::new();
    let job = read_crontab(text.as_bytes(), &rules).jobs.remove(0);
    job.write(&job.name, &mut out);
    let wanted = "[report]\nschedule = @daily\ntimezone = Europe/Paris\ncommand = mail -s %d ann\n\
                  shell = /bin/bash\npayload <<END\nHello\nthere\n\nEND\nrun_as_user = alice\n\
                  cwd = /srv\nenv.CRON_TZ = Europe/Paris\nenv.HOME = /srv\nenv.LANG = \n\
                  env.PATH = /usr/bin:/bin:/usr/sbin:/sbin\nenv.SHELL = /bin/bash\n\
                  note = For Ann\n";
    assert_eq!((job.line, &*out), (6, wanted));
    let job = read_crontab(b"@daily x\n", &debian()).jobs.remove(0);
    assert_eq!(job.get("env.PATH"), Some("/usr/bin:/bin"));
}

#[test]
fn debian_ignores_the_whole_file_and_cronie_only_the_line() {
    for (line, why) in [
        ("nonsense\n", "fewer than five fields"),
        ("0 25 * * * x\n", "accept the hour field"),
        ("0/15 * * * * x\n", "accept the minute field"),
        ("*/5 * * * * * echo six\n", "more than five fields"),
        ("0 */5 * * * * * echo b\n", "more than five fields"),
        ("@every 5m x\n", "accept the schedule"),
        ("export A=b\n", "only NAME=value"),
        ("A=\"b\" # c\n", "only NAME=value"),
        ("0\u{a0}3 * * * x\n", "it has '\\u{a0}'"),
        ("\u{feff}# a comment\n", "it has '\\u{feff}'"),
        ("\r\n", "Unix line ends"),
        ("@daily x\0y\n", "NUL"),
        ("0 3 * * * x", "no line end"),
    ] {
        let text = format!("@daily a\n{line}");
        check(&debian(), &text, "", &["f:1: left out: cron never ran it", why]);
        check(&cronie(), &text, "[a] @daily | a", &[why]);
    }
    check(&debian(), "@daily a\n# no line end", "[a] @daily | a", &[]);
    check(&debian(), "@daily a\nA=b", "", &["see line 2", "f:2: it has no line end"]);
    check(&debian(), "MAILTO=\n@daily a\n", "", &["NAME=\"\"", "see line 1"]);
    check(&debian(), "-@daily a\n", "", &["only cronie"]);
    check(&cronie(), "-@daily a\n", "[a] @daily | a", &[]);
    check(&ImportRules { user: "ann".into(), ..cronie() }, "-@daily a\n", "", &["from root"]);
}

#[test]
fn a_line_that_no_job_can_follow_is_left_out_alone() {
    for (line, why) in [
        (&b"@reboot /bin/start"[..], "belongs to systemd"),
        (b"0 22-2 * * * x", "it never ran: \"22-2\" ends before it begins"),
        (b"#0 3 * * * old", "it is a comment"),
        (b"0 3 * * *", "no command"),
        (b"0 0 3 * * ? x", "no command begins with \"?\""),
        (b"0 0 3 * * MON-FRI x", "no field for seconds"),
        (b"@monthly 45 month echo x", "anacron"),
        (b"@daily -x y", "no command begins with \"-\""),
        (b"@daily /srv/m\xfcll", "this is not UTF-8"),
        (b"@daily x\r", "ends in a carriage return"),
        (b"@daily run-parts /etc/cron.daily", "belongs to the system"),
        (b"A=m\xfcll\n@daily x\nA=b\nA=\"\"", "the value of A is not UTF-8"),
        (b"SHELL=bash\n@daily x", "cannot start the SHELL"),
        (b"HOME=srv\n@daily x", "no job can have it: cwd"),
    ] {
        for rules in [debian(), cronie()] {
            check(&rules, [b"@daily a\n", line, b"\n"].concat(), "[a] @daily | a", &[why]);
        }
    }
    check(&debian(), "#\r\r0 3 * * * x\r", "", &["end in carriage returns"]);
    check(&debian(), "0\0 \0", "", &["left out: this is not UTF-8"]);
}

#[test]
fn what_cron_does_not_run_is_at_most_a_disabled_job() {
    let rules = ImportRules { takes_disabled: true, ..debian() };
    for (text, schedule, why) in [
        ("#0 3 * * * x\n", "0 3 * * *", "it is a comment"),
        ("0 3 * * * x", "0 3 * * *", "no line end"),
        ("0 3 * * * x\r\n", "0 3 * * *", "carriage return"),
        ("\u{feff}0\u{a0}3 * * * x\n", "0 3 * * *", "it has '\\u{feff}'"),
        ("0/15 * * * * x\n", "0/15 * * * *", "the minute field"),
        ("0 3 * * FRI-SUN x\n", "0 3 * * FRI-SUN", "matches nothing in cron"),
    ] {
        check(&rules, text, &format!("[x] {schedule} | x | disabled=true"), &[why]);
    }
}

#[test]
fn what_people_should_know_is_remarked() {
    for (text, job, remark) in [
        ("0 3 * * 1#2 x", "[x] 0 3 * * 1 | x", "day-of-week field after \"1\"; the schedule is"),
        ("0 3 1 * 1 x", "[x] 0 3 1 * 1 | x", "both restricted"),
        ("*/90 * * * * x", "[x] */90 * * * * | x", "larger than the range"),
        ("*/5 1-3 * * * x", "[x] */5 1-3 * * * | x", "cron repeats or skips the hour"),
        ("# a\r0 3 * * * x", "", "f:1: a carriage return (U+000D) does not"),
        ("@daily x\u{a0}y", "[x-y] @daily | x\u{a0}y", "command has '\\u{a0}'"),
        ("@daily date +%F", "[date] @daily | date + | payload=F\n", "without a backslash"),
        ("@daily x \"a%\"", "[x-a] @daily | x \"a | payload=\"\n", "without a backslash"),
        ("CRON_TZ=UTC\n@daily x", "[x] @daily | x | env.CRON_TZ=UTC", "does not know CRON_TZ"),
        ("RANDOM_DELAY=5\n0 3 * * * x", "[x] 0 3 * * * | x | env.RANDOM_DELAY=5", "no delay"),
        ("TZ=UTC\n@daily x", "[x] @daily | x | env.TZ=UTC", "not when it runs"),
        ("PATH=$PATH:/a\n@daily x", "[x] @daily | x | env.PATH=$PATH:/a", "does not expand"),
        ("A=b # c\n@daily x", "[x] @daily | x | env.A=b # c", "a part of the value"),
        ("MAILFROM=a\n@daily x", "[x] @daily | x | env.MAILFROM=a", "has no effect"),
        ("LOGNAME=a\n@daily x", "[x] @daily | x", "cron sets LOGNAME"),
        ("a,b=c\n@daily x", "[x] @daily | x", "whose name has other signs"),
    ] {
        check(&debian(), format!("{text}\n"), job, &[remark]);
    }
    let delayed = "[x] 5~15 3 * * * | x | env.RANDOM_DELAY=10";
    check(&cronie(), "RANDOM_DELAY=10\n5 3 * * * x\n", delayed, &[]);
    check(&cronie(), "5~15 3 * * * x\n", "[x] 5~15 3 * * * | x", &["at each load"]);
}

#[test]
fn comments_give_a_name_or_a_note() {
    for (comments, wanted) in [
        ("#Ansible: rotate keys", "[rotate-keys] @daily | x"),
        ("# Puppet Name: purge\nA=b", "[purge] @daily | x | env.A=b"),
        ("# Name: a\n\n# Cleans up", "[x] @daily | x | note=Cleans up"),
        ("# (/tmp/c installed on Mon)\n# (Cron version -- $Id: crontab.c $)", "[x] @daily | x"),
        ("# 0 5 * * 1 tar -zcf /var/backups/home.tgz /home/\n# m h  dom mon dow", "[x] @daily | x"),
        ("# ------", "[x] @daily | x"),
    ] {
        check(&debian(), format!("{comments}\n@daily x\n"), wanted, &[]);
    }
}

#[test]
fn mailto_says_who_is_notified() {
    for (mailto, notify, remarks) in [
        ("ann,b@x.org", " | notify.mail=ann, b@x.org", &["now a mail is sent when"][..]),
        ("ann, bob", " | notify.mail=ann, bob", &["cron sent no mail"]),
        ("", " | notify=none", &[]),
        ("a b", "", &["has an invalid mail address"]),
        ("$USER@example.org", "", &["does not expand the $"]),
    ] {
        let wanted = format!("[x] @daily | x | env.MAILTO={mailto}{notify}");
        check(&cronie(), format!("MAILTO={mailto}\n@daily x\n"), &wanted, remarks);
    }
}

#[test]
fn a_line_without_a_user_is_refused_only_for_a_system_crontab() {
    let rules = ImportRules { is_system: true, ..cronie() };
    for text in ["@daily backup\n", "@daily /bin/backup --all\n"] {
        check(&rules, text, "", &["not that of a user's crontab"]);
    }
}

#[test]
fn output_is_mailed_to_mailto_or_the_owner() {
    let rules = ImportRules { is_system: true, mails_output: true, ..cronie() };
    for (text, wanted) in [
        ("@daily ann x", "notify.mail=ann | notify.on=output"),
        ("@daily ann -n x", "notify.mail=ann"),
        ("MAILTO=bob\n@daily ann x", "env.MAILTO=bob | notify.mail=bob | notify.on=output"),
        ("MAILTO=\n@daily ann x", "env.MAILTO= | notify=none"),
    ] {
        let wanted = format!("[x] @daily | x | run_as_user=ann | {wanted}");
        check(&rules, format!("{text}\n"), &wanted, &[]);
    }
}

#[test]
fn cron_and_the_crontab_override_the_variables_of_pam() {
    let given = [("A", "1"), ("B", "2"), ("HOME", "/h"), ("LANG", "de"), ("LOGNAME", "l")];
    let session_env = given.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let job = |user: &str, env: &str| format!("[x] @daily | x | run_as_user={user} | {env}");
    let all = "env.A=1 | env.B=3 | env.LANG=de";
    for (rules, of_root) in [(debian(), all), (cronie(), "env.B=3 | env.LANG=de")] {
        let rules = ImportRules { is_system: true, session_env: session_env.clone(), ..rules };
        let wanted = job("ann", all) + "\n" + &job("root", of_root);
        check(&rules, "B=3\n@daily ann x\n@daily root x\n", &wanted, &[]);
    }
}

#[test]
fn a_command_at_boot_becomes_a_service() {
    let rules = ImportRules { user: "ann".into(), ..debian() };
    let crontab = read_crontab(b"@reboot echo \"$HOME\" 1\\% \\n\n", &rules);
    let unit = "[Service]\nUser=ann\nWorkingDirectory=-~\n\
                Environment=\"LANG=\" \"PATH=/usr/bin:/bin\"\n\
                ExecStart=/bin/sh -c \"echo \\\"$$HOME\\\" 1%% \\\\n\"\nRemainAfterExit=yes\n\
                [Install]\nWantedBy=multi-user.target\n";
    assert_eq!(crontab.boot_units, [(1, unit.to_owned())]);
}

#[test]
fn different_lines_users_and_hosts_get_different_names() {
    let name = |text: &str, user: &str, host: &str| {
        let rules = ImportRules { user: user.into(), ..debian() };
        read_crontab(text.as_bytes(), &rules).jobs[0].full_name(host)
    };
    let first = name("@daily backup.sh\n", "ann", "web1.example.org");
    assert!(first.starts_with("backup-ann-web1-"), "{first}");
    assert_eq!(first, name("\n# moved\n@daily  backup.sh\n", "ann", "web1.example.org"));
    for (text, user, host) in [
        ("@daily backup.sh\n", "root", "web1.example.org"),
        ("@daily backup.sh\n", "ann", "web1.example.com"),
        ("@weekly backup.sh\n", "ann", "web1.example.org"),
        ("@daily backup.sh --all\n", "ann", "web1.example.org"),
        ("DB=b\n@daily backup.sh\n", "ann", "web1.example.org"),
    ] {
        assert_ne!(first, name(text, user, host), "{text}");
    }
}

#[test]
fn the_limits_of_each_cron_hold() {
    let [entries, variables, comments] = CRONIE_MAX;
    let repeated = |line: &'static str| move |count: usize| line.repeat(count) + "@daily a\n";
    let long = |count: usize| format!("@daily {}\n", "a".repeat(count));
    let rows: [(_, &dyn Fn(usize) -> String, _); 5] = [
        (debian(), &repeated("\n"), DEBIAN_LINES_MAX - 1),
        (debian(), &long, DEBIAN_TEXT_MAX_BYTES),
        (cronie(), &repeated("x\n"), entries - 1),
        (cronie(), &repeated("A=b\n"), variables),
        (cronie(), &repeated("\n"), comments),
    ];
    for (rules, text, most) in rows {
        let jobs = |count| read_crontab(text(count).as_bytes(), &rules).jobs.len();
        assert_eq!([jobs(most), jobs(most + 1)], [1, 0], "{most}");
    }
    let cut = format!("[a] @daily | a | env.A={}", "b".repeat(996));
    check(&debian(), format!("A={}\n@daily a\n", "b".repeat(997)), &cut, &["first 998 bytes"]);
}

#[test]
fn the_limits_of_the_import_hold() {
    check(&cronie(), "\n".repeat(LINES_MAX + 1), "", &["more than 1000000 lines"]);
    check(&cronie(), vec![b' '; FILE_MAX_BYTES as usize + 1], "", &["is larger than"]);
    let variables = |count: usize, bytes: usize| -> String {
        (0..count).map(|number| format!("V{number}={}\n", "a".repeat(bytes))).collect()
    };
    check(&cronie(), variables(300, 1) + "@daily a\n", "", &["no job can have it: env"]);
    check(&cronie(), variables(5, 16_000) + "@daily a\n", "", &["its variables have more than"]);
    // These jobs are refused at once for their directory.
    let lines = "@daily a\n".repeat(JOBS_MAX_BYTES / 60_000 + 1);
    let text = variables(1, 60_000) + "HOME=a\n" + &lines;
    let last = read_crontab(text.as_bytes(), &cronie()).remarks.pop().unwrap();
    assert!(last.text.starts_with("the jobs above it have more than"), "{last:?}");
}

/// A search through all earlier names or variables for each line would take minutes.
#[test]
fn many_equal_commands_are_numbered() {
    let mut imported = Imported::default();
    let crontab = read_crontab(b"@daily a\n", &debian());
    (0..50_000).for_each(|_| imported.add("f", "h", &crontab));
    assert!(imported.text.contains("-50000]"));
    let text: String = (0..100_000).map(|number| format!("V{number}=a\n")).collect();
    check(&ImportRules { is_system: true, ..cronie() }, text, "", &[]);
}

/// A directory with these files, which have the mode 0600, and with the homes of their users.
fn system(files: &[(&str, &str)]) -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    let account = |name| bellwether_crontab::files::account(name).unwrap();
    let users = [account("root"), account("daemon"), user::look_up(user::uid()).unwrap()];
    for user in users.into_iter().flatten() {
        let home = user.home.to_string_lossy();
        fs::create_dir_all(root.path().join(home.trim_start_matches('/'))).unwrap();
    }
    for (path, text) in files {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
    }
    root
}

/// Runs the command with `arguments`, in which `/` at the start of a word is `root`.
fn run(root: &Path, arguments: &str) -> Result<Imported, String> {
    let arguments = format!(" {arguments}").replace(" /", &format!(" {}/", root.display()));
    let command = parse(&command_line(&format!("import crontab --dialect debian{arguments}")))?;
    command.run(root, &World { variables: Vec::new(), ..World::real() })
}

/// The commands of the imported jobs, each after its user.
#[track_caller]
fn check_run(root: &Path, arguments: &str, wanted: &[&str], remarks: &[&str]) {
    let imported = run(root, arguments).unwrap();
    let jobs = file::parse(imported.text.as_bytes()).unwrap().into_iter().map(|job| {
        let value = |key| job.keys.get(key).and_then(|value| value.as_str()).unwrap_or("-");
        format!("{} {}", value("run_as_user"), value("command"))
    });
    assert_eq!(jobs.collect::<Vec<_>>(), wanted, "{:?}", imported.remarks);
    check_remarks(&imported.remarks, remarks);
    let summary = imported.summary();
    assert_eq!(summary.contains("migrate cron"), !wanted.is_empty(), "{summary}");
}

#[test]
fn the_place_of_a_file_says_how_it_is_read() {
    let root = system(&[
        ("etc/crontab", "@daily root main\n@daily root run-parts /etc/cron.daily\n"),
        ("etc/cron.d/.placeholder", ""),
        ("etc/cron.d/pg", "@daily root id\n"),
        ("etc/cron.d/pg.dpkg-old", "@daily root old\n"),
        ("var/spool/cron/crontabs/root", "@daily mine\n"),
        ("copy/pg", "@daily root id\n"),
        ("copy/plain", "@daily echo hi\n"),
    ]);
    let root = root.path();
    symlink("nowhere", root.join("etc/cron.d/zz")).unwrap();
    let ignored = ["pg.dpkg-old: left out: cron never ran this file", "zz: left out"];
    let of_system = ["belongs to the system", ignored[0], ignored[1]];
    check_run(root, "--system", &["root main", "root id"], &of_system);
    check_run(root, "/etc/cron.d", &["root id"], &ignored);
    check_run(root, "/etc/cron.d/pg /etc/cron.d/pg.dpkg-old", &["root id"], &ignored[..1]);
    for arguments in ["-u root", "/var/spool/cron", "/var/spool/cron/crontabs/root"] {
        check_run(root, arguments, &["root mine"], &[]);
    }
    check_run(root, "-u root /copy/pg", &["root root id"], &["give --system"]);
    check_run(root, "--system /copy/plain", &["echo hi"], &["no user \"echo\""]);
    assert!(run(root, "/copy").unwrap_err().contains("give --system for a directory"));
    for (arguments, advice) in [("-u root", "-u root"), ("--system", "--help")] {
        let summary = run(root, arguments).unwrap().summary();
        assert!(summary.ends_with(&format!("bellwether migrate cron {advice}")), "{summary}");
    }
}

#[test]
fn the_owner_of_a_file_is_kept_if_the_launcher_has_a_policy() {
    let caller = user::look_up(user::uid()).unwrap().unwrap().name.into_string().unwrap();
    let root = system(&[("mine", "@daily a\n")]);
    check_run(root.path(), "/mine", &["- a"], &["the agent's default user"]);
    let root = system(&[("mine", "@daily a\n"), ("etc/bellwether/launcher.conf", "")]);
    check_run(root.path(), "/mine", &[&format!("{caller} a")], &["the jobs run as"]);

    let pipe = ImportFile { path: STDIN.into(), kind: None, is_installed: false };
    let world = |variables| World { variables, ..World::real() };
    assert_eq!(owner_of(&pipe, &world(Vec::new()), true), Ok(caller));
    assert!(owner_of(&pipe, &world(vec![("SUDO_USER".into(), "ann".into())]), true).is_err());
}

#[test]
fn the_variables_of_pam_are_those_that_cron_gets() {
    let environment = "PATH=/p\n export A=\"1 2\"\nB='x#y'\nC=a\\\nb\nD = 1\n#E=1\nLANG=C\n";
    let files = [
        ("etc/environment", environment),
        ("etc/default/locale", "LANG=de\n"),
        ("etc/locale.conf", "LANG=\"fr\"\n"),
    ];
    let conf = format!(
        "F DEFAULT=a OVERRIDE=${{X}}\nG DEFAULT=\"${{F}} \\$\"\nH DEFAULT=@{{HOME}}\nI DEFAULT={}",
        "a".repeat(9_000)
    );
    let own_stack = [
        ("etc/pam.d/cron", "@include common\n@include cron\n"),
        ("etc/pam.d/common", "session required pam_env.so readenv=0\n"),
        ("etc/security/pam_env.conf", &conf),
    ];
    let ubuntu = [("lib/systemd/system/cron.service", "ExecStart=/usr/sbin/cron -f -P\n")];
    for (dialect, more, wanted) in [
        (Dialect::Debian, &[][..], "A=1 2,B=x,C=ab,LANG=de"),
        (Dialect::Debian, &ubuntu, "A=1 2,B=x,C=ab,LANG=de,PATH=/p"),
        (Dialect::Debian, &own_stack, "F=a,G=a $"),
        (Dialect::Cronie, &[], "A=1 2,B=x,C=ab,LANG=fr"),
    ] {
        let found = session_env(system(&[&files, more].concat()).path(), dialect);
        let found: Vec<_> = found.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(found.join(","), wanted);
    }
}

#[test]
fn a_job_keeps_the_umask_of_its_line_and_its_name() {
    let groups = "USERGROUPS_ENAB yes\n";
    let mut names = Vec::new();
    // On Debian and on RHEL, `daemon` has a group of its own.
    for (module, definitions, user, command) in [
        ("pam_unix.so", "UMASK 077\n", "daemon", "a"),
        ("pam_umask.so", "", "daemon", "a"),
        ("pam_umask.so", groups, "daemon", "umask 002; a"),
        ("pam_umask.so nousergroups", groups, "daemon", "a"),
        ("pam_umask.so usergroups", "UMASK\t027\n", "daemon", "umask 007; a"),
        ("pam_umask.so umask=0077", "UMASK 027\n", "daemon", "umask 077; a"),
        ("pam_umask.so", groups, "root", "a"),
    ] {
        let stack = format!("session optional {module}\n");
        let files =
            [("f", "@daily a\n"), ("etc/pam.d/cron", &stack), ("etc/login.defs", definitions)];
        let root = system(&files);
        let arguments = format!("-u {user} /f");
        check_run(root.path(), &arguments, &[&format!("{user} {command}")], &[]);
        let text = run(root.path(), &arguments).unwrap().text;
        names.extend(text.lines().find(|line| line.starts_with('[')).map(str::to_owned));
    }
    names.dedup();
    assert_eq!(names.len(), 2, "one for each user: {names:?}");
}

#[test]
fn accounts_and_limits_of_the_host_are_considered() {
    let limits = "etc/security/limits.d/a.conf";
    let shadow = "etc/shadow";
    for (file, text, is_kept, remarks) in [
        (limits, "root soft nofile 4321\n", true, &["limits.conf sets nofile for \"root\""][..]),
        (limits, "# root soft nofile 1\nann - nproc 1\n* - nofile 9\n", true, &[]),
        (limits, "root soft core 0\nroot hard core infinity\n", true, &[]),
        ("etc/security/pam_env.conf", "A DEFAULT=@{HOME}\n", true, &["pam_env.conf sets A"]),
        (shadow, "root:*:19000:0:99999:7:::\n", true, &[]),
        (shadow, "root:*:19000:0:99999:7::1:\n", false, &["the account of \"root\" has expired"]),
        (shadow, "root:*:1:0:90:7:::\n", false, &["the password of \"root\" has expired"]),
        ("f", "HOME=/gone\n@daily a\n", true, &["HOME is \"/gone\""]),
    ] {
        let root = system(&[("f", "@daily a\n"), (file, text)]);
        check_run(root.path(), "-u root /f", if is_kept { &["root a"] } else { &[] }, remarks);
    }
    let rules = ImportRules { is_system: true, ..cronie() };
    let text = b"@daily no-such-user a\n@daily root b\nCRON_TZ=No/Where\n@daily root c\n";
    let mut crontab = read_crontab(text, &rules);
    check_on_host(&mut crontab, system(&[("root/.profile", "")]).path(), &rules, true);
    assert_eq!(brief(&crontab), "[b] @daily | b | run_as_user=root");
    let remarks: Vec<_> = crontab.remarks.into_iter().map(|remark| remark.text).collect();
    check_remarks(&remarks, &["there is no user", "no time zone"]);
}

#[test]
fn a_cron_that_asks_pam_access_gets_a_remark_if_that_bars_anybody() {
    let remark = &["cron asks pam_access"][..];
    for (stack, file, rules, wanted) in [
        ("account required pam_access.so\n", "access.conf", "-:ALL:cron\n", remark),
        ("account required pam_access.so\n", "access.d/a.conf", " - : ann : ALL\n", remark),
        ("account required pam_access.so\n", "access.conf", "#-:ALL:cron\n", &[]),
        ("account required pam_unix.so\n", "access.conf", "-:ALL:cron\n", &[]),
    ] {
        let file = format!("etc/security/{file}");
        let root = system(&[("f", "@daily a\n"), ("etc/pam.d/cron", stack), (&file, rules)]);
        check_run(root.path(), "-u root /f", &["root a"], wanted);
    }
}

#[test]
fn a_line_whose_home_is_missing_gets_a_remark() {
    for (dialect, text, wanted) in [
        (Dialect::Cronie, "@daily root a\n", &["\"/root\" is missing, so cronie"][..]),
        (Dialect::Cronie, "HOME=/\n@daily root a\n", &[]),
        (Dialect::Debian, "@daily root a\n", &["\"/root\" is missing, so the job fails"]),
    ] {
        let rules = ImportRules { is_system: true, dialect, ..cronie() };
        let mut crontab = read_crontab(text.as_bytes(), &rules);
        check_on_host(&mut crontab, tempfile::tempdir().unwrap().path(), &rules, true);
        let remarks: Vec<_> = crontab.remarks.into_iter().map(|remark| remark.text).collect();
        check_remarks(&remarks, wanted);
    }
}
