//! What a node tells the leader about its files, and what the leader replies.

use std::collections::BTreeSet;

use bellwether_base::codec::fields;
use bellwether_base::text::{escape_control, shortened};

use crate::DefinitionError;
use crate::spec::SOURCE_MAX_BYTES;

/// Most jobs in all files of one node.
pub const NODE_JOBS_MAX: usize = 1_000;
/// Most bytes of these jobs, so that one message between nodes holds them.
pub const NODE_JOBS_MAX_BYTES: usize = 768 << 10;
/// What a message takes for each path and job beside its own bytes.
const ITEM_BYTES: usize = 8;
/// Longest key and longest detail in a [`FileFault`], in bytes.
const FAULT_MAX_BYTES: usize = 400;

/// All files of a node that define jobs. The jobs of any other file of that node are to be deleted.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeFiles {
    /// Counts the times that the agent has read its files.
    pub number: u64,
    /// The time zone of the node, for jobs that name none. The node fills it in.
    pub zone: String,
    /// The files in which the node has found jobs, and no error.
    pub files: Vec<NodeFile>,
    /// The files and directories with an error. Their jobs stay as they are.
    pub kept: Vec<String>,
    /// The names of the sections in those files. Their jobs stay too, wherever they are from.
    pub kept_sections: Vec<String>,
}

/// One file of a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeFile {
    /// Its absolute path.
    pub path: String,
    /// The keys of each job, as a JSON object.
    pub jobs: Vec<Vec<u8>>,
}

/// The leader has stored the files with this `number`, except those with a fault.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileReceipt {
    /// That of the [`NodeFiles`].
    pub number: u64,
    /// At most one for each file.
    pub faults: Vec<FileFault>,
}

/// Why the leader has not stored a file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileFault {
    /// The positions of the file and of the job in it. `None` if no file was stored.
    pub place: Option<(u32, u32)>,
    /// The key of the job that is wrong.
    pub field: Option<String>,
    /// What is wrong, as a clause.
    pub detail: String,
}

fields!(NodeFiles { number, zone, files, kept, kept_sections });
fields!(NodeFile { path, jobs });
fields!(FileReceipt { number, faults });
fields!(FileFault { place, field, detail });

impl NodeFiles {
    /// Whether the node has no file with a job or an error.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.kept.is_empty()
    }

    /// Whether the files are within the limits, and have distinct paths that a job can name.
    pub fn is_valid(&self) -> bool {
        let mut paths = BTreeSet::new();
        let mut bytes = 0;
        for path in self.files.iter().map(|file| &file.path).chain(&self.kept) {
            if check_path(path).is_err() || !paths.insert(path) {
                return false;
            }
            bytes += ITEM_BYTES + path.len();
        }
        let jobs = || self.files.iter().flat_map(|file| &file.jobs);
        bytes += jobs().map(|job| ITEM_BYTES + job.len()).sum::<usize>();
        bytes += self.kept_sections.iter().map(|name| ITEM_BYTES + name.len()).sum::<usize>();
        jobs().count() <= NODE_JOBS_MAX
            && bytes <= NODE_JOBS_MAX_BYTES
            && self.zone.len() <= SOURCE_MAX_BYTES
            && self.files.iter().all(|file| !file.jobs.is_empty())
    }
}

impl FileFault {
    /// The `error` in the job at the position `job` of the file at `file`.
    pub fn new(file: usize, job: usize, error: &DefinitionError) -> Self {
        let short = |text: &str| shortened(text, FAULT_MAX_BYTES).to_owned();
        Self {
            place: u32::try_from(file).ok().zip(u32::try_from(job).ok()),
            field: error.field.as_deref().map(short),
            detail: short(&error.detail),
        }
    }

    /// A reason for which no file was stored.
    pub fn of_all(detail: String) -> Self {
        Self { place: None, field: None, detail }
    }

    /// That the files of a node exceed the limits.
    pub fn of_size() -> Self {
        let size = NODE_JOBS_MAX_BYTES >> 10;
        Self::of_all(format!(
            "the files of a node may define at most {NODE_JOBS_MAX} jobs, of {size} KiB together, \
             so no file is stored"
        ))
    }
}

/// The position of the first job with which a node exceeds its limits. `sizes` are those of the
/// stored definitions, in bytes.
pub fn first_beyond_limits(sizes: &[usize]) -> Option<usize> {
    let mut bytes = 0;
    for (at, size) in sizes.iter().enumerate() {
        bytes += size;
        if at == NODE_JOBS_MAX || bytes > NODE_JOBS_MAX_BYTES {
            return Some(at);
        }
    }
    None
}

/// Checks that `path` can be the `source_file` of a job.
///
/// # Errors
/// A clause.
pub fn check_path(path: &str) -> Result<(), String> {
    if path.len() > SOURCE_MAX_BYTES {
        Err(format!("its path is longer than {SOURCE_MAX_BYTES} bytes"))
    } else if !path.starts_with('/') || escape_control(path) != path {
        Err("its path is not absolute, or has a control character".into())
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_job_beyond_either_limit_is_found() {
        for (sizes, wanted) in [
            (&[][..], None),
            (&[1; NODE_JOBS_MAX], None),
            (&[1; NODE_JOBS_MAX + 2], Some(NODE_JOBS_MAX)),
            (&[NODE_JOBS_MAX_BYTES - 1, 1], None),
            (&[NODE_JOBS_MAX_BYTES - 1, 2, 1], Some(1)),
        ] {
            assert_eq!(first_beyond_limits(sizes), wanted, "{} jobs", sizes.len());
        }
    }
}
