//! Rewrites the replies of the launcher for an older version of the [protocol](crate::protocol).

use bellwether_base::exec::order::{
    AbnormalEnd, Exit, ExitStatus, ListedRun, StartFailure, StartStage,
};
use bellwether_base::exec::policy::{PolicyStatus, UnitGrants};
use bellwether_base::exec::unit::{UNIT_FAILED, UnitFailure};
use bellwether_base::time::Wall;

use crate::protocol::{LauncherReply, TRACKING_VERSION};

impl LauncherReply {
    /// The same message for protocol `version`; `None` if that has no such message.
    pub fn in_version(self, version: u32) -> Option<Self> {
        match self {
            Self::Resists(..) if version == 1 => None,
            Self::AnyWriter(_) if version < 3 => None,
            Self::Policy(_) if version < 4 => None,
            Self::Policy(status) if version < 6 => Some(Self::Policy(PolicyStatus {
                secrets: None,
                units: UnitGrants::default(),
                moved_lines: None,
                ..status
            })),
            Self::Policy(status) if version < 7 => {
                Some(Self::Policy(PolicyStatus { moved_lines: None, ..status }))
            }
            Self::OrphanEnded(_) | Self::Tracking(_) if version < TRACKING_VERSION => None,
            Self::Beat(_) if version < 6 => None,
            Self::Listed(run, entry) => Some(Self::Listed(run, listed_in_version(entry, version))),
            Self::Run(run, entry) => Some(Self::Run(run, listed_in_version(entry, version))),
            other => Some(other),
        }
    }
}

pub(crate) fn listed_in_version(listed: ListedRun, version: u32) -> ListedRun {
    match listed {
        ListedRun::Explained(failure, _) if version == 1 => ListedRun::Failed(failure),
        ListedRun::EndedAbnormally(exit, how, at) if version < 7 => {
            abnormal_end_before_7(exit, how, at, version)
        }
        other => other,
    }
}

/// What an agent with a `version` below 7 gets for a [`ListedRun::EndedAbnormally`].
fn abnormal_end_before_7(exit: Exit, how: AbnormalEnd, at: Wall, version: u32) -> ListedRun {
    match how {
        // To an agent that has seen the run start, a failed start means that it is lost.
        AbnormalEnd::Unit(UnitFailure::Unknown) => {
            ListedRun::Failed(StartFailure { stage: StartStage::Refused, errno: 0, at })
        }
        // Without its reason, a unit that was stopped and has exited with 0 would be a success.
        AbnormalEnd::Unit(_) if exit.status == ExitStatus::Code(0) => {
            ListedRun::Ended(Exit { status: ExitStatus::Code(UNIT_FAILED), ..exit })
        }
        AbnormalEnd::Unit(_) | AbnormalEnd::DeadlinePassed => ListedRun::Ended(exit),
        _ if version == 1 => ListedRun::Ended(exit),
        _ if version < TRACKING_VERSION && how.is_memory() => ListedRun::Ended(exit),
        AbnormalEnd::Shutdown => ListedRun::EndedAbnormally(exit, AbnormalEnd::LauncherStopped, at),
        _ => ListedRun::EndedAbnormally(exit, how, at),
    }
}
