//! The test takes the place of the game's backend.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json, value::RawValue};

use super::pipe::{Input, write};
use crate::{
    calls::durable::{Envelope, TO_WEBHOOK},
    manager::DistributedRoomManager,
    node::webhook::{SERVICE, answer, event},
    room::{InvalidRoomType, ServiceError, ServiceRequest},
};

pub(super) fn define(manager: &DistributedRoomManager, input: &Arc<Input>) -> Result<(), InvalidRoomType> {
    let answers = Arc::clone(input);
    manager.define_built_in_service(TO_WEBHOOK, move |request| async move {
        let Envelope { data, .. } = Envelope::deserialize(request.data()).map_err(ServiceError::permanent)?;
        post(&answers, &request, &data).map(|body| answer(&request, body.get().as_bytes()))
    })?;
    let answers = Arc::clone(input);
    manager.report_room_ends_to(SERVICE);
    manager.define_service(SERVICE, move |request| async move { post(&answers, &request, request.data()).map(drop) })
}

fn post(input: &Input, request: &ServiceRequest, data: &Value) -> Result<Box<RawValue>, ServiceError> {
    write(&json!(["webhook", event(request, data), request.id()]));
    let body: Result<_, String> = serde_json::from_str(&input.next_line()).map_err(ServiceError::permanent)?;
    body.map_err(ServiceError::from)
}
