//! The time between two steps of a backlog: decides whether the copy waits for the flusher, and how
//! large its next step is.

/// How much of a backlog the writer copies while a large prewrite waits.
const STEP_BYTES: usize = 2 << 20;
/// [`FlushWait::ForProcessor`] ends after writes of a file's size divided by this number. That
/// limits the size of the next step.
const PROCESSOR_WAIT_DIVISOR: usize = 8;

/// Why the copy waits for a running flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FlushWait {
    /// The next file of `log` is full. If the copy filled a second one, all writes would wait.
    ForRoom,
    /// Clients write. The flush takes one processor, and the copy with its readers would take the
    /// next one.
    ForProcessor,
}

#[derive(Default)]
pub(super) struct BacklogPause {
    /// The writes during the last step, and all later ones but `bytes_without_room`.
    pub(super) written_bytes: usize,
    /// The small writes during [`FlushWait::ForRoom`].
    bytes_without_room: usize,
}

impl BacklogPause {
    /// `None`: the copy goes on beside the running flush. `gives_way`: clients write, and the copy
    /// is faster than they are.
    pub(super) fn flush_wait(
        &self,
        file_bytes: usize,
        is_log_full: bool,
        gives_way: bool,
    ) -> Option<FlushWait> {
        if is_log_full {
            return (!self.outruns_flusher(file_bytes)).then_some(FlushWait::ForRoom);
        }
        let may_wait = self.written_bytes < file_bytes / PROCESSOR_WAIT_DIVISOR;
        (gives_way && may_wait).then_some(FlushWait::ForProcessor)
    }

    pub(super) fn count_writes(&mut self, wait: FlushWait, bytes: usize) {
        match wait {
            FlushWait::ForRoom => self.bytes_without_room += bytes,
            FlushWait::ForProcessor => self.written_bytes += bytes,
        }
    }

    /// Whether the writes alone have filled a file during one flush.
    fn outruns_flusher(&self, file_bytes: usize) -> bool {
        self.written_bytes + self.bytes_without_room >= file_bytes
    }

    /// The next step makes up for the writes, so they cannot make the backlog grow. Writes during a
    /// wait for room count only if they alone are faster than the flusher.
    pub(super) fn next_step_bytes(&self, file_bytes: usize) -> usize {
        let without_room =
            if self.outruns_flusher(file_bytes) { self.bytes_without_room } else { 0 };
        file_bytes.min(STEP_BYTES) + self.written_bytes + without_room
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: usize = 64 << 20;

    #[test]
    fn the_copy_leaves_the_processor_to_a_flush_for_a_while_and_then_makes_up_for_it() {
        let mut pause = BacklogPause::default();
        assert_eq!(pause.flush_wait(FILE, false, false), None, "nobody writes");
        pause.count_writes(FlushWait::ForProcessor, FILE / 8 - 1);
        assert_eq!(pause.flush_wait(FILE, false, true), Some(FlushWait::ForProcessor));
        pause.count_writes(FlushWait::ForProcessor, 1);
        assert_eq!(pause.flush_wait(FILE, false, true), None);
        assert_eq!(pause.next_step_bytes(FILE), STEP_BYTES + FILE / 8);
    }

    #[test]
    fn the_copy_waits_for_room_until_the_writes_alone_outrun_the_flusher() {
        let mut pause = BacklogPause::default();
        pause.count_writes(FlushWait::ForRoom, FILE - 1);
        assert_eq!(pause.flush_wait(FILE, true, false), Some(FlushWait::ForRoom));
        assert_eq!(pause.next_step_bytes(FILE), STEP_BYTES);
        pause.count_writes(FlushWait::ForRoom, 1);
        assert_eq!(pause.flush_wait(FILE, true, true), None);
        assert_eq!(pause.next_step_bytes(FILE), STEP_BYTES + FILE);
    }
}
