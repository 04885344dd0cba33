//! The input of `FindMatch`.

use serde::Deserialize;

use crate::model::{Metadata, RoomId, RoundTrips};

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FindMatchInput {
    pub(crate) queue: String,
    pub(crate) skill: Option<f64>,
    pub(crate) region: Option<String>,
    pub(crate) round_trips: Option<RoundTrips>,
    pub(crate) attributes: Option<Metadata>,
    pub(crate) party: Option<PartyInput>,
    /// The resume token from an earlier `$waiting`.
    pub(crate) resume: Option<String>,
    /// The matches that the client has been in, the newest last.
    pub(crate) former_rooms: Option<Vec<RoomId>>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(crate) struct PartyInput {
    pub(crate) code: String,
    pub(crate) size: usize,
}
