//! The events that travel to a node in one request, and what becomes of them after its answer. No I/O.

use tokio::sync::oneshot;

use super::event_codec::{Encoded, GAP_MARKER};
use crate::raft::peers::messages::ApplicationRequest;

/// A frame is full once it has this many bytes.
const BYTES_MAX: usize = 1024 * 1024;
/// Maximum number of events in a frame.
const EVENTS_MAX: usize = 1024;

#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) encoded: Encoded,
    /// Where the verdict on a conditional message goes. The condition ends once nobody waits there.
    pub(super) verdict: Option<oneshot::Sender<bool>>,
}

#[derive(Debug, Default)]
pub(super) struct Frame {
    events: Vec<Outgoing>,
    bytes: usize,
}

impl Frame {
    pub(super) fn event_count(&self) -> usize {
        self.events.iter().filter(|event| event.encoded.bytes != GAP_MARKER).count()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= BYTES_MAX || self.events.len() >= EVENTS_MAX
    }

    pub(super) fn reports_loss(&self) -> bool {
        self.events.iter().any(|event| event.encoded.reports_loss)
    }

    pub(super) fn push(&mut self, event: Outgoing) {
        self.bytes += event.encoded.bytes.len();
        self.events.push(event);
    }

    /// Returns the request, and the conditional messages in it.
    ///
    /// Conditions that have ended are dropped only now that the frame is complete. Their senders may have gone on, and
    /// a refusal would put such a message behind a later one of this frame.
    pub(super) fn seal(self) -> (ApplicationRequest, Vec<Outgoing>) {
        let mut events = Vec::with_capacity(self.events.len());
        let mut conditional = Vec::new();
        for Outgoing { encoded, verdict } in self.events {
            let verdict = verdict.filter(|verdict| !verdict.is_closed());
            let is_conditional = verdict.is_some();
            if is_conditional {
                conditional.push(Outgoing { encoded: encoded.clone(), verdict });
            }
            events.push((is_conditional, encoded.bytes));
        }
        if conditional.is_empty() {
            return (ApplicationRequest::Publish(events.into_iter().map(|(_, bytes)| bytes).collect()), conditional);
        }
        (ApplicationRequest::PublishConditional(events), conditional)
    }

    /// Tells the senders of a frame's conditional messages their verdicts. Returns the start of the next frame: the
    /// refused messages whose condition has ended meanwhile.
    pub(super) fn after_verdicts(conditional: Vec<Outgoing>, accepted: usize) -> Self {
        let mut next = Self::default();
        for (place, Outgoing { encoded, verdict }) in conditional.into_iter().enumerate() {
            if verdict.is_some_and(|verdict| verdict.send(place < accepted) == Err(false)) {
                next.push(Outgoing { encoded, verdict: None });
            }
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(number: u8) -> Encoded {
        Encoded { bytes: vec![number], reports_loss: true }
    }

    fn conditional(frame: &mut Frame, number: u8) -> oneshot::Receiver<bool> {
        let (verdict, receiver) = oneshot::channel();
        frame.push(Outgoing { encoded: event(number), verdict: Some(verdict) });
        receiver
    }

    #[test]
    fn frame_without_a_condition_has_the_form_of_earlier_releases() {
        let mut frame = Frame::default();
        drop(conditional(&mut frame, 1));
        frame.push(Outgoing { encoded: event(2), verdict: None });
        assert_eq!(frame.seal().0, ApplicationRequest::Publish(vec![vec![1], vec![2]]));
    }

    #[test]
    fn refused_message_is_repeated_by_its_sender_or_by_the_queue_but_not_both() {
        let mut frame = Frame::default();
        let [mut accepted, accepted_late, mut refused, refused_late] =
            [1, 2, 3, 4].map(|it| conditional(&mut frame, it));
        let (_, sent) = frame.seal();
        drop((accepted_late, refused_late));
        let next = Frame::after_verdicts(sent, 2);
        assert_eq!((accepted.try_recv(), refused.try_recv()), (Ok(true), Ok(false)));
        assert_eq!(next.seal().0, ApplicationRequest::Publish(vec![vec![4]]));
    }
}
