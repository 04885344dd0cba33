//! Writes crash markers to the file and to the partner, without waiting for the disk or the network.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    net::TcpStream,
    path::PathBuf,
};

use super::table::{self, State};
use crate::platform::{
    aborts::AbortNotice,
    files::{private_file, write_at},
};

/// A partner that falls this many bytes behind is given up.
const UNSENT_BYTES_MAX: usize = 4 << 20;

/// A connection to the partner that keeps this server's markers.
pub(crate) struct PartnerSocket {
    /// Must not block.
    pub(crate) writer: Box<dyn Write + Send>,
    /// The same connection, for the abort notice; `None` in a simulation.
    pub(crate) stream: Option<TcpStream>,
}

#[derive(Default)]
pub(super) struct Sinks {
    pub(super) path: Option<PathBuf>,
    pub(super) detects_aborts: bool,
    file: Option<(File, Option<AbortNotice>)>,
    partner: Option<(PartnerSocket, Option<AbortNotice>)>,
    /// Updates that the socket has not taken yet.
    unsent: Vec<u8>,
}

impl Sinks {
    pub(super) fn create_file(&mut self) {
        let Some(path) = &self.path else { return };
        match private_file().write(true).create(true).truncate(true).open(path) {
            Ok(file) => {
                let notice = file.try_clone().ok().filter(|_| self.detects_aborts).and_then(AbortNotice::register);
                self.file = Some((file, notice));
            }
            Err(error) => self.give_up_file(&error),
        }
    }

    /// Call this before the connection is closed. Otherwise the partner could report the markers that are open now, if
    /// this process is slow to answer or stops soon.
    pub(super) fn clear_partner(&mut self, slots: usize) {
        if self.partner.is_some() {
            (0..slots).for_each(|index| table::push_update(&mut self.unsent, index, &[State::Unused as u8]));
            self.flush();
        }
    }

    /// Replaces the partner, and sends it the given slots.
    pub(super) fn connect(&mut self, partner: Option<PartnerSocket>, slots: impl Iterator<Item = (usize, Vec<u8>)>) {
        self.partner = None;
        self.unsent = Vec::new();
        let Some(mut partner) = partner else { return };
        slots.for_each(|(index, content)| table::push_update(&mut self.unsent, index, &content));
        let notice = partner.stream.take().filter(|_| self.detects_aborts).and_then(AbortNotice::register);
        self.partner = Some((partner, notice));
        self.flush();
    }

    /// Replaces the first bytes of a slot.
    pub(super) fn write(&mut self, index: usize, content: &[u8]) {
        if let Some((file, _)) = &self.file
            && let Err(error) = write_at(file, content, table::file_offset(index))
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
        if let Some((partner, _)) = self.partner.as_mut().filter(|_| !self.unsent.is_empty()) {
            match partner.writer.write(&self.unsent) {
                Ok(sent) => drop(self.unsent.drain(..sent)),
                Err(error) if error.kind() == ErrorKind::WouldBlock && self.unsent.len() < UNSENT_BYTES_MAX => {}
                Err(_) => {
                    self.partner = None;
                    self.unsent = Vec::new();
                }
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
    use super::{table::SLOT_BYTES, *};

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
        let partner = PartnerSocket { writer: Box::new(FullSocket), stream: None };
        sinks.connect(Some(partner), [(0, vec![1])].into_iter());
        assert!(sinks.flush());
        (0..UNSENT_BYTES_MAX / SLOT_BYTES).for_each(|_| sinks.write(0, &[1; SLOT_BYTES]));
        assert!(!sinks.flush() && sinks.unsent.is_empty());
    }
}
