//! Writes crash markers to the file and to the partner, without waiting for the disk or the network.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::PathBuf,
};

use super::table::{self, SLOT_BYTES};
use crate::platform::files::{private_file, write_at};

/// A partner that falls this many bytes behind is given up.
const UNSENT_BYTES_MAX: usize = 4 << 20;

#[derive(Default)]
pub(super) struct Sinks {
    pub(super) path: Option<PathBuf>,
    file: Option<File>,
    partner: Option<Box<dyn Write + Send>>,
    /// Updates that the socket has not taken yet.
    unsent: Vec<u8>,
}

impl Sinks {
    pub(super) fn create_file(&mut self) {
        let Some(path) = &self.path else { return };
        match private_file().write(true).create(true).truncate(true).open(path) {
            Ok(file) => self.file = Some(file),
            Err(error) => self.give_up_file(&error),
        }
    }

    /// Replaces the partner, and sends it the given slots.
    pub(super) fn connect(
        &mut self,
        partner: Option<Box<dyn Write + Send>>,
        slots: impl Iterator<Item = (usize, Vec<u8>)>,
    ) {
        (self.partner, self.unsent) = (partner, Vec::new());
        if self.partner.is_some() {
            slots.for_each(|(index, content)| table::push_update(&mut self.unsent, index, &content));
            self.flush();
        }
    }

    /// Replaces the first bytes of a slot.
    pub(super) fn write(&mut self, index: usize, content: &[u8]) {
        if let Some(file) = &self.file
            && let Err(error) = write_at(file, content, (index * SLOT_BYTES) as u64)
        {
            self.give_up_file(&error);
        }
        if self.partner.is_some() {
            table::push_update(&mut self.unsent, index, content);
            self.flush();
        }
    }

    /// Sends as much as the socket takes. Returns whether the partner is still connected.
    pub(super) fn flush(&mut self) -> bool {
        if let Some(partner) = self.partner.as_mut().filter(|_| !self.unsent.is_empty()) {
            match partner.write(&self.unsent) {
                Ok(sent) => drop(self.unsent.drain(..sent)),
                Err(error) if error.kind() == ErrorKind::WouldBlock && self.unsent.len() < UNSENT_BYTES_MAX => {}
                Err(_) => (self.partner, self.unsent) = (None, Vec::new()),
            }
        }
        self.partner.is_some()
    }

    fn give_up_file(&mut self, error: &io::Error) {
        tracing::warn!(%error, "cannot write crash markers to the data directory: only a partner can report them");
        self.file = None;
        // An outdated file could blame the wrong room.
        drop(self.path.take().map(fs::remove_file));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct FullSocket;

    impl Write for FullSocket {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(ErrorKind::WouldBlock.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn partner_that_reads_nothing_is_given_up() {
        let mut sinks = Sinks::default();
        sinks.connect(Some(Box::new(FullSocket)), [(0, vec![1])].into_iter());
        assert!(sinks.flush());
        (0..UNSENT_BYTES_MAX / SLOT_BYTES).for_each(|_| sinks.write(0, &[1; SLOT_BYTES]));
        assert!(!sinks.flush() && sinks.unsent.is_empty());
    }
}
