//! The real clock and sockets, on a Tokio runtime: the caller's, or a thread that all clients of a process share.

use std::{
    future::{pending, poll_fn},
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, Waker},
    thread,
    time::Duration,
};

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::{
    runtime::{Builder, Handle},
    sync::mpsc::{self, error::TrySendError},
    time::{Instant, Sleep, sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    Arrival, Closure, Network, Task, Wire, WireEvent, WireOptions,
    socket::{Progress, Socket},
};
use crate::{client::ClientError, util::task::boxed};

/// How many messages a socket reads ahead.
const READ_AHEAD: usize = 16;
/// How long a dropped connection may take to write its last messages.
const LAST_WRITE_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(in crate::client) struct System {
    runtime: Handle,
    started: Instant,
}

impl System {
    /// Uses the caller's runtime, if it has one.
    pub(in crate::client) fn current() -> Result<Self, ClientError> {
        Handle::try_current().map_or_else(|_| Self::background(), |runtime| Ok(Self::on(runtime)))
    }

    /// Uses the shared thread, which the first call starts.
    pub(in crate::client) fn background() -> Result<Self, ClientError> {
        static SHARED: Mutex<Option<Handle>> = Mutex::new(None);
        let mut shared = SHARED.lock();
        let runtime = shared.clone().map_or_else(start_thread, Ok);
        let runtime = runtime.map_err(|error| ClientError::NoThread { problem: error.to_string() })?;
        Ok(Self::on(shared.insert(runtime).clone()))
    }

    /// Returns a timer that any executor can await.
    pub(in crate::client) fn sleep(&self, time: Duration) -> Sleep {
        let _inside = self.runtime.enter();
        sleep(time)
    }

    /// Runs work that needs a runtime, for any executor to await. Dropping the result ends the work.
    pub(in crate::client) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> AbortOnDropHandle<T> {
        AbortOnDropHandle::new(self.runtime.spawn(boxed(work)))
    }

    fn on(runtime: Handle) -> Self {
        let started = instant(&runtime);
        Self { runtime, started }
    }
}

fn start_thread() -> std::io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    thread::Builder::new().name("roomraft-client".to_owned()).spawn(move || runtime.block_on(pending::<()>()))?;
    Ok(handle)
}

/// Reads the clock of this runtime. That of the caller's may be paused.
fn instant(runtime: &Handle) -> Instant {
    let _inside = runtime.enter();
    Instant::now()
}

impl Network for System {
    fn now(&self) -> Duration {
        instant(&self.runtime) - self.started
    }

    fn random(&self) -> f64 {
        rand::random()
    }

    fn open(&self, url: &str, WireOptions { config, roots }: WireOptions) -> Box<dyn Wire> {
        let (outgoing, to_send) = mpsc::unbounded_channel();
        let (received, incoming) = mpsc::channel(READ_AHEAD);
        let url = url.to_owned();
        let unwritten = Arc::default();
        let wire = SystemWire { outgoing, incoming, unwritten: Arc::clone(&unwritten) };
        self.runtime.spawn(boxed(async move {
            let connected = tokio::select! {
                connected = Box::pin(Socket::connect(&url, &config, &roots)) => connected,
                () = received.closed() => return,
            };
            let ended = match connected {
                Ok(socket) => carry(socket, to_send, &received, &unwritten).await,
                Err(problem) => Err(problem.into()),
            };
            if let Err(closure) = ended {
                let _ = received.send(WireEvent(Arrival::Closed(closure))).await;
            }
        }));
        Box::new(wire)
    }

    fn run(&self, mut task: Task) {
        let started = self.started;
        self.runtime.spawn(boxed(async move {
            let mut timer = pin!(sleep(Duration::ZERO));
            poll_fn(|context| {
                while let Some(next) = task(context.waker()) {
                    let Some(next) = started.checked_add(next) else { return Poll::Pending };
                    if timer.deadline() != next {
                        timer.as_mut().reset(next);
                    }
                    if timer.as_mut().poll(context).is_pending() {
                        return Poll::Pending;
                    }
                }
                Poll::Ready(())
            })
            .await;
        }));
    }
}

/// Carries messages in both directions, until the connection ends or its wire is dropped.
async fn carry(
    mut socket: Socket,
    mut to_send: mpsc::UnboundedReceiver<String>,
    received: &mpsc::Sender<WireEvent>,
    unwritten: &Unwritten,
) -> Result<(), Closure> {
    let mut event = Some(WireEvent::opened());
    let mut queued = 0;
    loop {
        event = event.and_then(|event| received.try_send(event).err()).map(TrySendError::into_inner);
        tokio::select! {
            biased;
            text = to_send.recv() => {
                let Some(text) = text else { break };
                socket.queue(text);
                queued += 1;
            }
            place = received.reserve(), if event.is_some() => {
                if let (Some(event), Ok(place)) = (event.take(), place) {
                    place.send(event);
                }
            }
            progress = socket.advance(event.is_none()) => match progress? {
                Progress::Text(text) => event = WireEvent::text(&text),
                Progress::Binary(data) => event = Some(WireEvent::binary(data)),
                Progress::Flushed => {
                    unwritten.count.fetch_sub(std::mem::take(&mut queued), Ordering::SeqCst);
                    unwritten.waker.wake();
                }
            },
        }
    }
    timeout(LAST_WRITE_MAX, socket.flush()).await.unwrap_or(Ok(()))
}

/// The number of messages that the socket has not written yet.
#[derive(Debug, Default)]
struct Unwritten {
    count: AtomicUsize,
    waker: AtomicWaker,
}

#[derive(Debug)]
struct SystemWire {
    outgoing: mpsc::UnboundedSender<String>,
    incoming: mpsc::Receiver<WireEvent>,
    unwritten: Arc<Unwritten>,
}

impl Wire for SystemWire {
    fn send(&mut self, text: String) {
        self.unwritten.count.fetch_add(1, Ordering::SeqCst);
        // If the connection has ended, `receive` says so.
        let _ = self.outgoing.send(text);
    }

    fn receive(&mut self, waker: &Waker) -> Option<WireEvent> {
        let Poll::Ready(event) = self.incoming.poll_recv(&mut Context::from_waker(waker)) else { return None };
        Some(event.unwrap_or_else(|| WireEvent::failed("the runtime has stopped".to_owned())))
    }

    fn is_flushed(&self, waker: &Waker) -> bool {
        self.unwritten.waker.register(waker);
        self.unwritten.count.load(Ordering::SeqCst) == 0
    }
}
