//! Reads the spool. The agent does this while the launcher writes, without a lock: the launcher
//! only appends to files, and removes whole ones.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use bellwether_base::exec::order::TAIL_MAX_BYTES;
use bellwether_base::exec::output::{OutputPart, PIECE_BYTES, RANGES_MAX};
use bellwether_base::ident::RunId;
use bellwether_launcher::spool::{FILE_BYTES, SpoolDirectories, file_name};
use bellwether_sys::file::{Access, Dir};

/// The end of a run's output, as far as its launcher has read it.
#[derive(PartialEq, Eq, Debug, Default)]
pub(crate) struct OutputEnd {
    /// How much the run has printed.
    pub(crate) total_bytes: u64,
    /// The last [`TAIL_MAX_BYTES`] of that.
    pub(crate) tail: Vec<u8>,
}

/// The part of a run's output that one file has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Extent {
    offset: u64,
    length: u64,
}

impl Extent {
    fn end(self) -> u64 {
        self.offset + self.length
    }
}

/// Reads the output of `run` from `offset` on, at most [`PIECE_BYTES`]. If there is nothing at this
/// offset, the answer is empty; if `wants_ranges`, it then has what follows later, and it always
/// has the list of all kept ranges. That takes longer, because the directory is listed.
///
/// # Errors
/// Those of open(2), read(2) and readdir(3). A missing spool or file is no error.
pub(crate) fn read_output(
    data: &Dir,
    run: RunId,
    offset: u64,
    wants_ranges: bool,
) -> io::Result<OutputPart> {
    let mut part = OutputPart {
        wanted: offset,
        start: offset,
        has_ranges: wants_ranges,
        ..OutputPart::default()
    };
    let directories = SpoolDirectories::find(data)?;
    let mut file_offset = offset - offset % FILE_BYTES;
    if wants_ranges {
        let files = files_of(&directories, run)?;
        if let Some(next) = files.iter().find(|file| file.end() > offset) {
            file_offset = next.offset;
            part.start = next.offset.max(offset);
        }
        part.kept = merged(&files);
    }
    if let Some(file) = directories.file(&file_name(run, file_offset), Access::Read)? {
        part.bytes = read_some(&file, part.start - file_offset, PIECE_BYTES)?;
    }
    Ok(part)
}

/// Reads the end of the output of `run`.
///
/// # Errors
/// Those of [`read_output`].
pub(crate) fn read_output_end(data: &Dir, run: RunId) -> io::Result<OutputEnd> {
    let directories = SpoolDirectories::find(data)?;
    let Some(mut file) = directories.file(&file_name(run, 0), Access::Read)? else {
        return Ok(OutputEnd::default());
    };
    let mut extent = Extent { offset: 0, length: file.metadata()?.len() };
    if extent.length >= FILE_BYTES {
        // Only now list the directory, which takes long.
        let offset = files_of(&directories, run)?.last().map_or(0, |last| last.offset);
        if let Some(last) = directories.file(&file_name(run, offset), Access::Read)? {
            extent = Extent { offset, length: last.metadata()?.len() };
            file = last;
        }
    }
    let tail_bytes = extent.length.min(TAIL_MAX_BYTES as u64);
    let tail = read_some(&file, extent.length - tail_bytes, tail_bytes as usize)?;
    Ok(OutputEnd { total_bytes: extent.end(), tail })
}

/// The size of all kept outputs. Lists the whole directory.
///
/// # Errors
/// Those of [`read_output`].
pub(crate) fn spool_bytes(data: &Dir) -> io::Result<u64> {
    let files = SpoolDirectories::find(data)?.list(&|_| true)?;
    Ok(files.iter().map(|listed| listed.file.length).sum())
}

/// The run's files, in order.
fn files_of(directories: &SpoolDirectories, run: RunId) -> io::Result<Vec<Extent>> {
    let all = directories.list(&|of| of == run)?;
    let mut files: Vec<_> = all
        .into_iter()
        .map(|listed| Extent { offset: listed.file.offset, length: listed.file.length })
        .collect();
    files.sort_unstable();
    Ok(files)
}

/// The ranges that the files cover. If there are more than [`RANGES_MAX`], the last one takes the
/// place of those that are left out, so that the end is right.
fn merged(files: &[Extent]) -> Vec<(u64, u64)> {
    let mut ranges: Vec<(u64, u64)> = Vec::new();
    for file in files.iter().filter(|file| file.length > 0) {
        if let Some((_, end)) = ranges.last_mut()
            && *end == file.offset
        {
            *end = file.end();
            continue;
        }
        if ranges.len() >= RANGES_MAX {
            ranges.pop();
        }
        ranges.push((file.offset, file.end()));
    }
    ranges
}

fn read_some(file: &File, at: u64, max: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; max];
    let mut count = 0;
    while count < bytes.len() {
        match file.read_at(&mut bytes[count..], at + count as u64) {
            Ok(0) => break,
            Ok(more) => count += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    bytes.truncate(count);
    bytes.shrink_to_fit();
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use bellwether_base::ident::{Index, NodeId};
    use bellwether_launcher::spool::DIRECTORY;

    use super::*;

    fn run(number: u64) -> RunId {
        RunId { group: Index(number), node: NodeId::new(7).unwrap(), attempt: 1 }
    }

    /// Each row has the question, the answer, and the number of kept ranges.
    #[test]
    fn output_is_found_in_its_files_and_after_missing_parts() {
        const MIB: u64 = FILE_BYTES;
        let temp = tempfile::tempdir().unwrap();
        let data = Dir::open(temp.path()).unwrap();
        assert_eq!(read_output(&data, run(1), 0, false).unwrap(), OutputPart::default());
        data.make_dir(DIRECTORY).unwrap();
        let write = |number, offset, length: u64| {
            let path = temp.path().join(DIRECTORY).join(file_name(run(number), offset));
            let bytes: Vec<u8> = (offset..offset + length).map(|at| (at % 251) as u8).collect();
            std::fs::write(path, bytes).unwrap();
        };
        write(1, 0, MIB);
        write(1, MIB, 10);
        write(1, MIB + 20, MIB - 20);
        write(1, 5 * MIB, 1);
        write(2, 3 * MIB, MIB);
        std::fs::write(temp.path().join(DIRECTORY).join("notes"), "").unwrap();
        let piece = PIECE_BYTES as u64;
        for (offset, wants_ranges, start, length) in [
            (0, true, 0, piece),
            (0, false, 0, piece),
            (MIB - 3, false, MIB - 3, 3),
            (MIB + 3, false, MIB + 3, 7),
            (MIB + 10, false, MIB + 10, 0),
            (MIB + 10, true, MIB + 20, piece),
            (MIB + 30, true, MIB + 30, piece),
            (2 * MIB, false, 2 * MIB, 0),
            (2 * MIB, true, 5 * MIB, 1),
            (5 * MIB + 1, true, 5 * MIB + 1, 0),
            (u64::MAX, true, u64::MAX, 0),
        ] {
            let part = read_output(&data, run(1), offset, wants_ranges).unwrap();
            let found = (part.wanted, part.start, part.bytes.len() as u64);
            assert_eq!(found, (offset, start, length), "{offset} {wants_ranges}");
            let is_right = |(at, byte): (usize, &u8)| (start + at as u64) % 251 == u64::from(*byte);
            assert!(part.bytes.iter().enumerate().all(is_right), "{offset} {wants_ranges}");
            let all = [(0, MIB + 10), (MIB + 20, 2 * MIB), (5 * MIB, 5 * MIB + 1)];
            assert_eq!(part.kept, if wants_ranges { &all[..] } else { &[] });
        }
    }

    #[test]
    fn the_end_of_an_output_is_in_its_last_file() {
        let temp = tempfile::tempdir().unwrap();
        let data = Dir::open(temp.path()).unwrap();
        assert_eq!(
            read_output_end(&data, run(1)).unwrap(),
            OutputEnd { total_bytes: 0, tail: Vec::new() }
        );
        data.make_dir(DIRECTORY).unwrap();
        let write = |number, offset, bytes: Vec<u8>| {
            let path = temp.path().join(DIRECTORY).join(file_name(run(number), offset));
            std::fs::write(path, bytes).unwrap();
        };
        write(1, 0, b"short".to_vec());
        write(2, 0, vec![b'a'; FILE_BYTES as usize]);
        write(3, 0, vec![b'a'; FILE_BYTES as usize]);
        write(3, 7 * FILE_BYTES, b"end".to_vec());
        for (number, total_bytes, tail) in [
            (1, 5, b"short".to_vec()),
            (2, FILE_BYTES, vec![b'a'; TAIL_MAX_BYTES]),
            (3, 7 * FILE_BYTES + 3, b"end".to_vec()),
            (4, 0, Vec::new()),
        ] {
            let end = read_output_end(&data, run(number)).unwrap();
            assert_eq!(end, OutputEnd { total_bytes, tail }, "{number}");
        }
    }

    #[test]
    fn a_long_list_of_ranges_keeps_its_end() {
        let files: Vec<Extent> =
            (0..RANGES_MAX as u64 + 9).map(|at| Extent { offset: at * 10, length: 5 }).collect();
        let ranges = merged(&files);
        assert_eq!((ranges.len(), ranges[0]), (RANGES_MAX, (0, 5)));
        assert_eq!(
            ranges.last(),
            files.last().map(|file| (file.offset, file.offset + file.length)).as_ref()
        );
    }
}
