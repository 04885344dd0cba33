//! Requests to services that need no answer, and the reports of those that are lost.

use std::sync::Arc;

use serde::Serialize;

use super::refusals::Unsendable;
use crate::{
    calls::{
        durable,
        request::{Callback, OpenRequest, Request},
        services::{LastLoss, LossReport, Service, Unlisted, Wait},
    },
    model::RoomId,
    protocol::RequestError,
    room::{Effect, Problem, RoomContext, RoomCore, output::packets::short_name},
    util::log_limit::log_limited,
};

const NO_SERVICE: &str = "this server has no such service";

/// The argument of `on_work_done` for a request that wants no answer.
pub(crate) struct NoAnswer;

impl RoomContext {
    /// Sends a [service](crate::guide::services) a write that needs no answer. See [`request`](Self::request).
    ///
    /// The write is lost if this server lacks the service or a [limit](crate::guide::limits#services-and-web-backends) refuses it. The
    /// log and the status report that. `on_error` gets [`RequestError::NotHandled`] once for the hook, unless that is
    /// `on_error` itself or one of the room's last hooks.
    pub fn send_to_service(&self, service: &str, request_type: &str, data: &(impl Serialize + ?Sized)) {
        self.send_without_answer(service, request_type, Request::new(service, request_type, data));
    }

    /// Like [`request`](Self::request) to a service, but a loss is also reported like that of a write. `then` is not
    /// called after the room's end.
    pub(crate) fn request_or_report<R: 'static>(
        &self,
        service: &str,
        request_type: &str,
        data: &impl Serialize,
        wait: Wait,
        then: impl FnOnce(&mut R, &mut Self, Result<serde_json::Value, RequestError>) + Send + 'static,
    ) {
        let write = self.new_write(service);
        let deliverable = match self.service_for(&write, request_type) {
            Some(_) => durable::check_deliverable(service, &*self.adapter),
            None => Err(RequestError::NotHandled(NO_SERVICE.to_owned())),
        };
        let request = match (Request::new(service, request_type, data), deliverable) {
            (Ok(request), Ok(())) => Ok(request),
            (Ok(request), Err(error)) => Err(Unsendable::of(request, error)),
            (Err(error), _) => Err(Unsendable::invalid(error)),
        };
        self.send_request(service, request, wait, move |room, ctx, outcome| {
            if let Err(error) = &outcome {
                write.failed(error);
            }
            if ctx.core.ended.get().is_none() {
                then(room, ctx, outcome);
            }
        });
    }

    fn new_write(&self, service: &str) -> Write {
        Write { core: Arc::clone(&self.core), service: service.to_owned(), report: self.writes.report() }
    }

    /// Reports the write as lost if this server lacks its service.
    fn service_for(&self, write: &Write, request_type: &str) -> Option<Arc<Service>> {
        let service = RoomId::new(&write.service).ok().and_then(|name| self.service(&name));
        if service.is_none() {
            log_limited!(error, service = write.service, room = %self.id(), request_type, "a write is lost: {NO_SERVICE}");
            write.report_loss(Problem::MissingService, NO_SERVICE);
        }
        service
    }

    fn send_without_answer(&self, name: &str, request_type: &str, request: Result<Request, RequestError>) {
        let write = self.new_write(name);
        let Some(service) = self.service_for(&write, request_type) else { return };
        match request.and_then(|request| self.open_request(request, Wait::NoAnswer)) {
            Ok(open) => {
                let then: Callback = Box::new(move |outcome| {
                    if let Err(error) = outcome {
                        write.failed(&error);
                    }
                    Box::new(NoAnswer)
                });
                self.effects().send(Effect::Request(Box::new(OpenRequest { then: Some(then), ..open })));
            }
            Err(error) => {
                service.note_refusal(self.id(), &error);
                write.failed(&error);
            }
        }
    }

    /// Reports that the room was restored without some of its requests to services.
    pub(super) fn report_unlisted(&self, unlisted: &Unlisted) {
        let message = format!(
            "a room was restored without {} requests to services, which get no answer and may be lost: its snapshot had \
             no space for them, so raise --room-snapshot-bytes-max",
            unlisted.count
        );
        show_in_status(&self.core, message.clone());
        self.effects().send(Effect::Report(Problem::LostWrite, RequestError::TimedOut(message).into()));
        // Otherwise the next restore could report them again.
        self.save();
    }
}

/// What the report of a write's loss needs.
struct Write {
    core: Arc<RoomCore>,
    service: String,
    report: LossReport,
}

impl Write {
    /// After any error but `NotHandled`, the backlog has the write.
    fn failed(&self, error: &RequestError) {
        if let RequestError::NotHandled(cause) = error {
            self.report_loss(Problem::LostWrite, cause);
        }
    }

    fn report_loss(&self, problem: Problem, cause: &str) {
        let loss = format!("writes to service {} are lost", short_name(&self.service));
        // The cause may quote the game's data, which the status must not show.
        show_in_status(&self.core, format!("{loss}, because it is missing or a limit has refused them: see the log"));
        if self.report.take() {
            self.core.ask(Effect::Report(problem, RequestError::NotHandled(format!("{loss}: {cause}")).into()));
        }
    }
}

fn show_in_status(core: &RoomCore, message: String) {
    if let Some(last) = core.shared.value::<LastLoss>() {
        last.set(&core.room_id, message);
    }
}
