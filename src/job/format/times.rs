//! Reads the times of a job in the forms that depend on the job's time zone or on the
//! current time. The type of these fields reads the absolute forms.

use serde_json::{Map, Value};

use bellwether_base::text::quoted;
use bellwether_base::time::Wall;
use bellwether_cron::moment::{self, Direction};
use bellwether_cron::{Zone, civil};

use crate::error::DefinitionError;
use crate::spec::{ALL_FIELDS, JobField, Spec};

/// The times of a request that are read when the time zone of the job is known.
pub(super) struct LocalTimes {
    /// Each time with its field, and whether the field can read it.
    times: Vec<(&'static JobField, String, bool)>,
    now: Wall,
}

impl LocalTimes {
    /// Finds the times in `object`, and removes those that their fields would refuse.
    pub(super) fn take(object: &mut Map<String, Value>, now: Wall) -> Self {
        let mut times = Vec::new();
        for field in ALL_FIELDS.iter().filter(|field| field.is_time) {
            let key = field.key;
            let Some(text) = object.get(key).and_then(Value::as_str) else { continue };
            if moment::parse(text, now, &Zone::utc(), Direction::Future).is_err() {
                continue;
            }
            let is_read = (field.read)(&mut Spec::default(), key, &object[key]).is_ok();
            times.push((field, text.to_owned(), is_read));
            if !is_read {
                object.remove(key);
            }
        }
        Self { times, now }
    }

    /// Whether the request has no such time.
    pub(super) fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// Stores the removed times in `spec`. Returns a warning for each time in Dkron's form, which
    /// has no offset and means UTC, if it would be another time in `zone`.
    ///
    /// # Errors
    /// If a time is out of range.
    pub(super) fn read(self, spec: &mut Spec, zone: &Zone) -> Result<Vec<String>, DefinitionError> {
        let mut warnings = Vec::new();
        for (field, text, is_read) in self.times {
            let at = |zone| match moment::parse(&text, self.now, zone, Direction::Future) {
                Ok(moment) => Ok(moment.at),
                Err(error) => Err(DefinitionError::new(field.key, error.to_string())),
            };
            let utc = Zone::utc();
            let local = at(zone)?;
            if !is_read {
                (field.read)(spec, field.key, &civil::format_utc(local).into())?;
            } else if at(&utc)? != local {
                let key = field.key;
                let text = quoted(&text);
                warnings.push(format!(
                    "{key}: {text} means UTC, as in Dkron; for the time zone of the job, write a \
                     space instead of the T"
                ));
            }
        }
        Ok(warnings)
    }
}
