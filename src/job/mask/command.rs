//! Masks the passwords that a command or the query of a URL plainly has, and restores them.

use std::borrow::Cow;

use serde_json::{Map, Value};

use super::passwords::passwords;
use crate::dkron::as_sent::CONFIG;
use crate::fields::value::MASK;

/// The key of the command, in a job and in its `executor_config`.
pub(crate) const COMMAND: &str = "command";

/// `command` with [`MASK`] in the place of each password.
pub fn masked(command: &str) -> Cow<'_, str> {
    let mut shown = Cow::Borrowed(command);
    for password in passwords(command).into_iter().rev() {
        shown.to_mut().replace_range(password, MASK);
    }
    shown
}

/// Whether `new` is no `stored` text, but the masked form of some other. One that has asterisks
/// beside a password means them, for example to remove passwords from a log.
pub(super) fn has_lost_password(new: &str, stored: &str) -> bool {
    new != stored && matches!(masked(new), Cow::Owned(shown) if shown == new)
}

/// Puts the `stored` command in the place of its masked form in `request`.
pub(super) fn unmask(request: &mut Map<String, Value>, stored: &str) {
    let Cow::Owned(shown) = masked(stored) else { return };
    let restore = |value: Option<&mut Value>| {
        if let Some(value) = value.filter(|value| **value == shown) {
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
