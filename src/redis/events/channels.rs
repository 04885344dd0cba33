//! The Pub/Sub channels. Scripts build the same names.
//!
//! | channel | carries | subscribers |
//! |---|---|---|
//! | `C` | every event | adapters with subscribers to all room or player events |
//! | `C:fleet` | events of servers and of the application | every adapter |
//! | `C:NODE` | messages to the node's rooms | that node |
//! | `C:NODE:rooms` | events of the node's rooms, requests to claim rooms or to send a heartbeat, answers to its requests and tickets | that node |
//! | `C:NODE:{SHARD}` | one shard's traffic for `C:NODE` and `C:NODE:rooms` | that node, on a Redis Cluster |
//!
//! A Redis Cluster broadcasts a plain `PUBLISH` to all its nodes. On a cluster, scripts therefore prefer the sharded
//! channel, and publish room and player events on `C` only while it has subscribers.

use crate::{
    model::NodeId,
    redis::{keys::ShardName, options::RedisOptions},
};

/// The channel names of one adapter.
#[derive(Debug)]
pub(in crate::redis) struct Channels {
    pub(in crate::redis) all: String,
    pub(in crate::redis) fleet: String,
    pub(super) messages: String,
    pub(in crate::redis) rooms: String,
}

impl Channels {
    pub(in crate::redis) fn new(options: &RedisOptions) -> Self {
        let all = format!("{}{}", options.prefix, options.channel);
        let messages = format!("{all}:{}", options.node_id);
        Self { fleet: format!("{all}:fleet"), rooms: format!("{messages}:rooms"), all, messages }
    }

    /// Returns the name of `node`'s `rooms` channel.
    pub(in crate::redis) fn rooms_of(&self, node: NodeId) -> String {
        format!("{}:{node}:rooms", self.all)
    }

    pub(super) fn sharded(&self, shard: &ShardName) -> String {
        format!("{}:{{{shard}}}", self.messages)
    }
}
