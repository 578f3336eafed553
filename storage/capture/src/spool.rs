//! Spills changes that do not fit in memory to temporary files.

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::Path;

use binlog_fs::{Span, Spool};
use binlog_types::{CommitTs, RecordId, StartTs};

use crate::change::{Change, Images};

/// A temporary file with several sorted sequences of changes. The system deletes the file when its
/// last run is dropped, or when the process dies.
#[derive(Debug)]
pub(crate) struct SpoolFile {
    writer: BufWriter<Spool>,
}

impl SpoolFile {
    pub(crate) fn create(directory: &Path) -> io::Result<Self> {
        Ok(SpoolFile { writer: BufWriter::with_capacity(1 << 18, Spool::create(directory)?) })
    }

    /// Writes sorted changes as one run. Returns `None` if there are no changes.
    pub(crate) fn write(
        &mut self,
        changes: impl IntoIterator<Item = Change>,
    ) -> io::Result<Option<SortedRun>> {
        let mut changes = changes.into_iter();
        let Some(first) = changes.next() else { return Ok(None) };
        for change in changes {
            self.write_change(&change)?;
        }
        self.writer.flush()?;
        let unread = self.writer.get_mut().drain();
        Ok(Some(SortedRun { first, unread: Some(unread), reader: None, commit_ts: None }))
    }

    fn write_change(&mut self, change: &Change) -> io::Result<()> {
        let Change { transaction, key, images } = change;
        self.writer.write_all(&transaction.commit_ts.raw().to_be_bytes())?;
        self.writer.write_all(&transaction.start_ts.raw().to_be_bytes())?;
        self.writer.write_all(&images.generation.to_be_bytes())?;
        for part in [Some(key), images.new.as_ref(), images.old.as_ref()] {
            let len = part.map_or(Ok(MISSING), |part| u32::try_from(part.len()));
            self.writer.write_all(&len.map_err(|_| io::ErrorKind::FileTooLarge)?.to_be_bytes())?;
            self.writer.write_all(part.map_or(&[], |part| part))?;
        }
        Ok(())
    }
}

/// The sentinel length of a missing image.
const MISSING: u32 = u32::MAX;

/// Changes in a file, sorted by transaction and key. The first one is in memory.
#[derive(Debug)]
pub(crate) struct SortedRun {
    first: Change,
    /// The bytes after the first change. The first read moves them into `reader`.
    unread: Option<Span>,
    reader: Option<BufReader<Span>>,
    /// Replaces the commit_ts in the file.
    commit_ts: Option<CommitTs>,
}

impl SortedRun {
    /// Sets the commit_ts of all changes.
    pub(crate) fn set_commit_ts(&mut self, commit_ts: CommitTs) {
        self.first.transaction.commit_ts = commit_ts;
        self.commit_ts = Some(commit_ts);
    }

    pub(crate) fn first(&self) -> &Change {
        &self.first
    }

    /// Removes the first change. Also returns the remaining run, unless it is empty.
    pub(crate) fn take_first(mut self) -> io::Result<(Change, Option<Self>)> {
        // There can be thousands of runs, so each gets its buffer only at its first read.
        let unread = self.unread.take().map(|unread| BufReader::with_capacity(1 << 16, unread));
        let Some(mut reader) = unread.or(self.reader.take()) else { return Ok((self.first, None)) };
        if reader.buffer().is_empty() && reader.get_ref().is_empty() {
            return Ok((self.first, None));
        }
        let mut next = read_change(&mut reader)?;
        next.transaction.commit_ts = self.commit_ts.unwrap_or(next.transaction.commit_ts);
        let first = std::mem::replace(&mut self.first, next);
        Ok((first, Some(SortedRun { reader: Some(reader), ..self })))
    }
}

fn read_change(input: &mut impl Read) -> io::Result<Change> {
    let transaction = RecordId {
        commit_ts: CommitTs::new(u64::from_be_bytes(read_array(input)?)),
        start_ts: StartTs::new(u64::from_be_bytes(read_array(input)?)),
    };
    let generation = u64::from_be_bytes(read_array(input)?);
    let key = read_part(input)?;
    let new = read_part(input)?;
    let old = read_part(input)?;
    Ok(Change {
        transaction,
        key: key.unwrap_or_default(),
        images: Images { new, old, generation },
    })
}

fn read_part(input: &mut impl Read) -> io::Result<Option<Box<[u8]>>> {
    let len = u32::from_be_bytes(read_array(input)?);
    if len == MISSING {
        return Ok(None);
    }
    // The length may be wrong if another program has corrupted the file, so limit the
    // preallocation.
    let mut part = Vec::with_capacity(len.min(1 << 16) as usize);
    if input.take(u64::from(len)).read_to_end(&mut part)? < len as usize {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(Some(part.into()))
}

fn read_array<const N: usize>(input: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    input.read_exact(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(start_ts: u64, new: Option<&str>) -> Change {
        let transaction = RecordId { commit_ts: CommitTs::ZERO, start_ts: StartTs::new(start_ts) };
        let images = Images {
            new: new.map(|new| new.as_bytes().into()),
            old: Some(Box::default()),
            generation: start_ts,
        };
        Change { transaction, key: Box::from(&b"key"[..]), images }
    }

    fn read(mut run: SortedRun) -> Vec<Change> {
        let mut changes = Vec::new();
        loop {
            let (first, rest) = run.take_first().unwrap();
            changes.push(first);
            match rest {
                Some(rest) => run = rest,
                None => return changes,
            }
        }
    }

    #[test]
    fn runs_of_one_file_are_read_independently() {
        let mut file = SpoolFile::create(&std::env::temp_dir()).unwrap();
        let long = "long ".repeat(50_000);
        let first = vec![change(1, None), change(2, Some(&long)), change(3, Some(""))];
        let second = vec![change(4, Some("4"))];
        let mut run = file.write(first.clone()).unwrap().unwrap();
        let other = file.write(second.clone()).unwrap().unwrap();
        assert!(file.write([]).unwrap().is_none());
        drop(file);
        assert_eq!(read(other), second);
        run.set_commit_ts(CommitTs::new(9));
        let mut committed = first;
        committed.iter_mut().for_each(|change| change.transaction.commit_ts = CommitTs::new(9));
        assert_eq!(read(run), committed);
    }
}
