//! Masks the passwords that a command or the query of a URL plainly has, and restores them.

use std::borrow::Cow;

use serde_json::{Map, Value};

use super::MaskRules;
use super::harmless::is_harmless;
use super::passwords::{passwords, signatures};
use crate::dkron::as_sent::CONFIG;
use crate::fields::value::MASK;

/// The key of the command, in a job and in its `executor_config`.
pub(crate) const COMMAND: &str = "command";

/// `command` with [`MASK`] in the place of each password.
pub fn masked(command: &str) -> Cow<'_, str> {
    masked_by(command, MaskRules::Narrow)
}

pub(super) fn masked_by(command: &str, rules: MaskRules) -> Cow<'_, str> {
    let mut shown = Cow::Borrowed(command);
    for password in passwords(command).into_iter().rev() {
        let before = &command[..password.start];
        if rules != MaskRules::Narrow || !is_harmless(before, &command[password.clone()]) {
            shown.to_mut().replace_range(password, MASK);
        }
    }
    if rules == MaskRules::Narrow {
        for signature in signatures(&shown).into_iter().rev() {
            shown.to_mut().replace_range(signature, MASK);
        }
    }
    shown
}

/// Whether `new` has a mask for which nothing is stored: it is an edit of the masked form of
/// `stored`, or the masked form of another text. Otherwise it means its asterisks, for example to
/// remove passwords from a log.
pub(super) fn has_lost_password(new: &str, stored: &str) -> bool {
    if new == stored || !new.contains(MASK) {
        return false;
    }
    let is_edited_mask =
        masked(stored) != stored && new.matches(MASK).count() > stored.matches(MASK).count();
    let is_masked_by = |rules| matches!(masked_by(new, rules), Cow::Owned(shown) if shown == new);
    is_edited_mask || is_masked_by(MaskRules::Narrow) || is_masked_by(MaskRules::ByType)
}

/// Puts the `stored` command in the place of its masked form in `request`, which may be an export
/// of a former version.
pub(super) fn unmask(request: &mut Map<String, Value>, stored: &str) {
    let former = masked_by(stored, MaskRules::ByType);
    let shown = masked(stored);
    let restore = |value: Option<&mut Value>| {
        if let Some(value) = value.filter(|value| **value == *shown || **value == *former) {
            *value = stored.into();
        }
    };
    restore(request.get_mut(COMMAND));
    restore(request.get_mut(CONFIG).and_then(|config| config.get_mut(COMMAND)));
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;

    /// Each row has its passwords between `«` and `»`.
    #[test]
    fn only_plain_passwords_are_masked() {
        for row in [
            "nice /usr/bin/mysqldump -uroot -p«Hush» shop | gzip >/srv/a.gz",
            "mariadb-dump -p'«$a b;c»' shop; mkdir -pv /a",
            "su app -c 'mysql -p«Hush»' && su app -c \"mysql -p'«a b»' x\"",
            "cd /a && PGPASSWORD='«Hush»' pg_dump shop",
            "MYSQL_PWD=«a\\ é» dump --api-token=«b»;true",
            "curl -s https://ann:«a@b»@example.org/a 'https://h/?token=«c»&d=1'",
            "wget 'http://h/cron.php?key=«a»' && sort --key=2",
            "curl -u «ann:Hush» -H \"Authorization: Bearer «abc»\" https://h/",
            "sshpass -p «Hush» ssh -p 22 host",
            "curl -u«ann:a» -H 'X-API-Key:«b»' -H 'Authorization:Bearer «c»' h",
            "git pull https://«token»@h/r.git; git pull ssh://git@h/r.git",
            "curl https://«a1»:@h/a; psql postgres://ann:@h/shop",
            "mongodump -u ann -p «a» && mongodump --password «b» --db shop",
            "DB_PASS=«a» BORG_PASSPHRASE='«b c»' sync --api-key «d» --bypass=1 --pass-through x",
            "redis-cli -a «a» bgsave; curl -su «ann:b» -d '{\"password\":\"«c»\"}' h",
            "wget --header='X-API-Key: «a»' --header \"Authorization: Basic «b=»\" h/?pw=«c»",
            "sqlplus -s scott/«tiger@orcl» @/a/b.sql; openssl enc -pass pass:«a» -in b",
            "pg_dump --no-password shop; dump --password --all; echo the token is bad",
            "cd /srv/mongo && mkdir -p old; gzip -P a; sqlplus / as sysdba @bin/a.sql",
            "mysqldump -p\"$PW\" shop; mysql -p; docker run -u 1:1 x",
            "dump --password=$(cat /a) --token-file=a --secret=/etc/key password=",
            "docker run -e TOKEN=«a» registry.example/auth:1.4.2 && podman pull a/token:latest",
            "wget h/cron/token:«a1»; xfreerdp /password:«1.2»; login password:«1.2»",
            "php artisan auth:clear-resets --password=«a»; curl -H auth:«clear-resets» h",
            "bin/rake token:refresh; rake auth:«login[ann,hush]»",
            "find /var/backups/mysql -mtime +7 -print; mysql -p«rint»",
            "find /a -exec mysql -p«Hush» {} +; /opt/backup-mysql.sh -p«Hush»",
            "ssh mongo1 -p 2222 true; ssh db1 mongo -p «2222»; ssh mongo1 -p «Hush»",
            "list --sort-key=id --sort-key id --sort-key-secret=«a» --primary-key=«b»",
            "curl 'h/a?code=«0123456789abcdef==»&b=1' -u «ann:b» 'h?code=DE&sig=$SIG'",
            "wget h/a?b=1\\&X-Amz-Signature=«0123456789abcdef»;code=0123456789abcdef",
            "curl https://example.org:8443/a@b https://ann:$PW@h",
        ] {
            let command = row.replace(['«', '»'], "");
            let parts = row.split(['«', '»']).enumerate();
            let wanted: String =
                parts.map(|(at, it)| if at % 2 == 1 { MASK } else { it }).collect();
            assert_eq!(masked(&command), wanted);
            assert_eq!(has_lost_password(&wanted, &command), row.contains('«'), "{row}");
            assert!(!has_lost_password(&wanted, &wanted), "{row}");
        }
    }

    #[test]
    fn a_value_stays_masked_if_its_place_is_too_long_to_read() {
        let long = "é".repeat(300);
        for (command, is_masked) in [
            (format!("echo {long}; docker run a/auth:1.2"), false),
            (format!("docker run {long}/auth:1.2"), true),
        ] {
            assert_eq!(masked(&command).contains(MASK), is_masked, "{command}");
        }
    }

    #[test]
    fn asterisks_are_not_stored_in_the_place_of_a_password() {
        let filter = "mysql -pa | sed s/b/********/";
        for (stored, new, is_lost) in [
            ("mysql -pa | curl -u b:c h", "mysql -pnew | curl -u ******** h", true),
            ("mongo1.sh -p a", "db1.sh -p ********", true),
            ("", "mysql -p********", true),
            ("", filter, false),
            (filter, "mysql -pnew | sed s/b/********/", false),
            ("mysql -pa", "mysql -pnew", false),
            ("", "curl 'h?key=********&sig=0123456789abcdef'", true),
        ] {
            assert_eq!(has_lost_password(new, stored), is_lost, "{stored} -> {new}");
        }
    }

    #[test]
    fn the_masks_of_the_former_rules_stay_and_are_restored() {
        let stored = "docker run registry.example/auth:1.4.2";
        let former = masked_by(stored, MaskRules::ByType);
        assert_eq!(former, "docker run registry.example/auth:********");
        let mut request = Map::from_iter([(COMMAND.to_owned(), former.into())]);
        unmask(&mut request, stored);
        assert_eq!(request[COMMAND], stored);
    }

    #[test]
    fn any_command_can_be_masked_and_restored() {
        let parts = [
            "mysql", "expdp a/", "--pw ", " -p", "token=", "://", ":", "@", "'", "\"", "\\", "é",
            " ", "$", ";",
        ];
        for seed in 0..5_000 {
            let mut rng = Rng::new(seed);
            let command: String =
                (0..12).map(|_| parts[rng.below(parts.len() as u64) as usize]).collect();
            let mut request = Map::from_iter([(COMMAND.to_owned(), masked(&command).into())]);
            unmask(&mut request, &command);
            assert_eq!(request[COMMAND], command, "seed {seed}");
        }
    }
}
