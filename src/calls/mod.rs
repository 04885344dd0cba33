//! What reaches a room from elsewhere in the cluster: messages, requests and the answers of services.
//!
//! | to understand | read |
//! |---|---|
//! | messages between servers | `peers`, `health_finding` |
//! | messages to rooms, which may sleep or not exist yet | `waker`, `single`, `reserved` |
//! | what travels in a request | `request`, `answer` |
//! | its transport and retries | `dispatcher` |
//! | when its target may forget it | `receipts` |
//! | those of scripts, which go through the backlog | `durable` |
//! | requests to a game's services | `services` |

pub(crate) mod answer;
pub(crate) mod dispatcher;
pub(crate) mod durable;
pub(crate) mod health_finding;
pub(crate) mod peers;
pub(crate) mod receipts;
pub(crate) mod request;
pub(crate) mod reserved;
pub(crate) mod services;
pub(crate) mod single;
pub(crate) mod waker;

use std::sync::Arc;

use self::{dispatcher::Dispatcher, peers::Peers, services::Caller, waker::Waker};

/// A server's ways to other rooms and to services.
#[derive(Debug)]
pub(crate) struct Calls {
    pub(crate) peers: Peers,
    pub(crate) dispatcher: Dispatcher,
    pub(crate) caller: Arc<Caller>,
    pub(crate) waker: Arc<Waker>,
}

impl Calls {
    pub(crate) fn new(peers: Peers) -> Self {
        let waker = Arc::new(Waker::new(Arc::clone(&peers.adapter)));
        let dispatcher = Dispatcher::new(peers.clone(), Arc::clone(&waker));
        Self { dispatcher, caller: Arc::new(Caller::new(peers.clone())), peers, waker }
    }
}
