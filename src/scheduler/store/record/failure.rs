//! A failure that a launcher reports in place of an exit status, and its stored form.
//!
//! All formats store a number for the stage and an errno(3), as the first version did for a failed
//! start. Later versions gave further numbers to abnormal ends.

use bellwether_base::codec::{Codec, Decoded, Decoder, Encoder, Printed};
use bellwether_base::exec::order::{AbnormalEnd, StartStage};

/// What has gone wrong with the process of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProcessFailure {
    /// The program was never executed.
    Start {
        /// The step that failed.
        stage: StartStage,
        /// Its errno(3); 0 if no system call failed.
        errno: i32,
    },
    /// The program was executed, and did not end by itself.
    End(AbnormalEnd),
    /// Numbers that mean neither, such as those of a newer node. They are stored unchanged.
    Unknown {
        /// The number in the place of the stage.
        stage: u8,
        /// The number in the place of the errno(3).
        errno: i32,
    },
}

impl ProcessFailure {
    /// Converts the stored form.
    pub fn from_numbers(stage: u8, errno: i32) -> Self {
        if let Some(end) = AbnormalEnd::from_numbers(stage, errno) {
            return Self::End(end);
        }
        match StartStage::from_bytes(&[stage]) {
            Ok(stage) => Self::Start { stage, errno },
            Err(_) => Self::Unknown { stage, errno },
        }
    }

    /// The stored form: the number of the stage, and the errno(3).
    pub fn to_numbers(self) -> (u8, i32) {
        match self {
            Self::Start { stage, errno } => (stage.kind(), errno),
            Self::End(end) => end.to_numbers(),
            Self::Unknown { stage, errno } => (stage, errno),
        }
    }
}

impl Codec for ProcessFailure {
    fn encode(&self, out: &mut Encoder) {
        out.put(&self.to_numbers());
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let (stage, errno) = input.get()?;
        Ok(Self::from_numbers(stage, errno))
    }

    fn show(&self) -> Printed {
        let (stage, errno) = self.to_numbers();
        Printed::Fields(vec![
            ("start_failed".to_owned(), stage.show()),
            ("errno".to_owned(), errno.show()),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Reason;

    #[test]
    fn all_stored_numbers_are_written_and_printed_as_they_were_read() {
        for stage in 0..=u8::MAX {
            for errno in [0, 2, -9, i32::MIN] {
                let bytes = (3_u8, stage, errno).to_bytes();
                let reason = Reason::from_bytes(&bytes).unwrap();
                assert_eq!(reason.to_bytes(), bytes);
                let printed = vec![
                    ("start_failed".to_owned(), Printed::Number(stage.into())),
                    ("errno".to_owned(), Printed::Number(errno.into())),
                ];
                assert_eq!(reason.show(), Printed::Fields(printed));
            }
        }
    }

    #[test]
    fn stored_numbers_tell_a_failed_start_from_an_abnormal_end() {
        for (stage, errno, wanted) in [
            (7, 2, ProcessFailure::Start { stage: StartStage::Exec, errno: 2 }),
            (9, 1, ProcessFailure::End(AbnormalEnd::SignalRefused(1))),
            (15, 0, ProcessFailure::End(AbnormalEnd::Shutdown)),
            (11, 137, ProcessFailure::Unknown { stage: 11, errno: 137 }),
        ] {
            assert_eq!(ProcessFailure::from_numbers(stage, errno), wanted);
        }
    }
}
