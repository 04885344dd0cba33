//! `room.request`, and the argument of `onAnswer`.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    calls::{
        durable::{Envelope, Response, TO_ROOMS, TO_WEBHOOK},
        services::Wait,
    },
    room::{RequestError, RoomContext},
};

/// Sends a script's request. `then` gets the argument of `onAnswer`, as JSON.
pub(super) fn send<R: 'static>(
    ctx: &RoomContext,
    request_type: &str,
    envelope: &Envelope,
    wants_answer: bool,
    then: fn(&mut R, &mut RoomContext, &str),
) {
    let service = if envelope.to == "webhook" { TO_WEBHOOK } else { TO_ROOMS };
    let wait = if wants_answer { Wait::Default } else { Wait::BRIEF };
    let sent_type = request_type.to_owned();
    let sent = json!(envelope);
    ctx.request_or_report(service, request_type, envelope, wait, move |room, ctx, result| {
        then(room, ctx, &outcome(&sent_type, &sent, result));
    });
}

/// Returns the argument of `onAnswer`, as JSON.
pub(super) fn outcome(request_type: &str, envelope: &Value, result: Result<Value, RequestError>) -> String {
    let error = |code: &str, message: String| format!(r#""error":{}"#, json!({ "code": code, "message": message }));
    let ending = match result.map(Response::deserialize) {
        Ok(Ok(Response::Answer(answer))) => format!(r#""answer":{answer}"#),
        Ok(Ok(Response::Refusal(reason))) => error("REFUSED", reason),
        Ok(Err(unreadable)) => error("FAILED", unreadable.to_string()),
        Err(RequestError::NotHandled(limit)) => error("NOT_HANDLED", limit),
        Err(RequestError::TimedOut(_)) => {
            error("PENDING", "the room has stopped waiting, but the request is still delivered".to_owned())
        }
        Err(failure) => error("FAILED", failure.to_string()),
    };
    format!(r#"{{"to":{},"type":{},"data":{},{ending}}}"#, envelope["to"], json!(request_type), envelope["data"])
}
