//! Lets a server without a lease learn from its partners whether the cluster runs without it.
//!
//! Alone, it cannot tell a partition from an outage. In a partition its players must reconnect elsewhere, or they lose
//! their seats. In an outage they must stay connected, because a client gives up after a minute. If no partner
//! answers, it leaves the decision to its clients, which may reach servers that it does not.

use std::time::Duration;

use quinn::{RecvStream, SendStream};
use tokio::time::{sleep, timeout};

use super::{Kind, Partner, Partners, stream};
use crate::{model::ServerEpoch, protocol::message::CUT_OFF, quic::QuicError, room::Outgoing, util::task::join_all};

const PERIOD: Duration = Duration::from_secs(1);
/// A server that was only slow has registered again by then.
const ASK_AFTER: Duration = Duration::from_secs(2);
/// Each notice makes a client try one other server.
const NOTICE_PERIOD: Duration = Duration::from_secs(3);
const NOTICE_TURNS: u32 = 10;
const ANSWER_MAX: Duration = Duration::from_secs(2);

impl Partners {
    /// Never returns.
    pub(super) async fn disconnect_when_cut_off(self) {
        let manager = &self.inner.manager;
        loop {
            sleep(PERIOD).await;
            let is_cut_off = manager.time_without_lease() >= ASK_AFTER && self.is_cut_off().await;
            manager.set_cut_off(is_cut_off);
            let connections = if is_cut_off { manager.stranded_connections() } else { Vec::new() };
            if connections.is_empty() {
                continue;
            }
            tracing::warn!(
                players = connections.len(),
                "the cluster runs without this server: it disconnects its players, so that they reconnect to another"
            );
            for connection in connections {
                connection.close();
            }
        }
    }

    /// Never returns.
    pub(super) async fn tell_of_lost_lease(self) {
        let notice = Outgoing::message(CUT_OFF, serde_json::json!({}));
        loop {
            let mut connections = self.inner.manager.stranded_connections();
            // A relayed player's gateway looks for the room itself.
            connections.retain(|connection| connection.has_own_queue() && connection.arrival().counts);
            if connections.is_empty() {
                sleep(NOTICE_PERIOD).await;
                continue;
            }
            // In turns, so that the clients do not all connect at once.
            let mut groups = connections.chunks(connections.len() / NOTICE_TURNS as usize + 1);
            for _ in 0..NOTICE_TURNS {
                for connection in groups.next().filter(|_| self.inner.manager.lacks_lease()).unwrap_or_default() {
                    connection.send(notice.clone());
                }
                sleep(NOTICE_PERIOD / NOTICE_TURNS).await;
            }
        }
    }

    async fn is_cut_off(&self) -> bool {
        let Some(own) = self.inner.manager.server_epoch() else { return false };
        let partners = self.inner.chosen.borrow().clone();
        let answers = join_all(partners.iter().map(|partner| timeout(ANSWER_MAX, runs_without(partner, &own)))).await;
        answers.into_iter().any(|answer| matches!(answer, Ok(Ok(true))))
    }

    pub(super) async fn answer_cut_off(
        &self,
        send: &mut SendStream,
        receive: &mut RecvStream,
    ) -> Result<(), QuicError> {
        let other: ServerEpoch = stream::expect(receive).await?;
        stream::write(send, &self.inner.manager.runs_without(&other).await.unwrap_or(false)).await
    }
}

async fn runs_without(partner: &Partner, own: &ServerEpoch) -> Result<bool, QuicError> {
    let (mut send, mut receive) = partner.open(Kind::CutOff).await?;
    stream::write(&mut send, own).await?;
    stream::expect(&mut receive).await
}
