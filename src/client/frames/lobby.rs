//! Where a game with a frame loop begins: the servers, and the player's login.

use std::{
    fmt,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::{
    courier::{Courier, SeatState},
    match_options::MatchOptions,
    pending::Pending,
    player::Player,
    room_list::RoomList,
    searches::Searches,
    seat::Seat,
    ticket::Ticket,
};
use crate::{
    client::{
        ClientConfig, ClientError, JoinOptions, address,
        address_book::AddressBook,
        connection::search::{Call, Login, News, Search},
        context::{Context, Handle},
        error::bad_answer,
        net::{Network, system::System},
        pages::Pages,
        session::{join_call, resume_call},
    },
    model::RoomId,
    protocol::{ListRoomsInput, RoomInfo, call},
};

const TIMEOUT: Duration = Duration::from_secs(10);
/// The server's limit is the one that counts. This one only bounds the memory of one message.
const MESSAGE_BYTES_MAX: usize = 32 << 20;

/// The servers of a game, for a frame loop. No method blocks, and none needs a runtime: see
/// [the manual](crate::guide::rust).
///
/// The connections of all lobbies run on one thread, which the first lobby starts. A lobby is cheap to clone, and its
/// seats outlive it.
#[derive(Clone)]
pub struct Lobby {
    context: Context,
    searches: Arc<Mutex<Searches>>,
    /// The seats that may still search for a match, if the lobby is one player.
    single: Option<Arc<Mutex<Vec<Weak<SeatState>>>>>,
}

impl Lobby {
    /// Creates a lobby from the addresses of some servers, each `host:port` or a URL. It tries them in random order,
    /// and connects only when it is asked for something.
    ///
    /// If the first address is `wss://…` or `https://…`, those without a scheme use TLS too.
    ///
    /// # Errors
    /// [`ClientError::NoAddresses`], [`ClientError::InvalidAddress`], [`ClientError::NoThread`].
    pub fn new(addresses: impl IntoIterator<Item: AsRef<str>>) -> Result<Self, ClientError> {
        lobby_on(Arc::new(System::background()?), addresses)
    }

    /// Sets how long a join, a request or a query may take, retries included. Default 10 s.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        let config = Arc::make_mut(&mut self.context.config);
        config.join_deadline = timeout;
        config.call_timeout = timeout.max(TIMEOUT);
        *config = config.clone().capped();
        self
    }

    /// Trusts the certificate authorities in this PEM text, beside the public ones.
    ///
    /// # Errors
    /// [`ClientError::NoCertificate`].
    pub fn trust(mut self, pem: &str) -> Result<Self, ClientError> {
        let roots = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
        let roots = roots.ok().filter(|roots| !roots.is_empty()).ok_or(ClientError::NoCertificate)?;
        self.context.roots = self.context.roots.iter().cloned().chain(roots).collect();
        Ok(self)
    }

    /// Lets the lobby and its later clones search for several players at once, as for bots or a shared screen.
    #[must_use]
    pub fn several_searches(mut self) -> Self {
        self.single = None;
        self
    }

    /// Makes the lobby one player, who gets one match: a search replaces the one before it in the same queue, and the
    /// first to join ends all others. A search with the same options takes the former one's place in the queue. This is
    /// the default.
    #[must_use]
    pub fn single_search(mut self) -> Self {
        self.single.get_or_insert_default();
        self
    }

    /// [Logs in](crate::guide::logins) with this token on each later connection that needs it. Call it again when the
    /// game has a fresher one.
    pub fn log_in(&self, token: impl Into<String>) {
        self.context.memory.lock().login = Some(token.into());
    }

    /// Joins or watches a room.
    pub fn join<S, O>(&self, options: JoinOptions) -> Seat<S, O> {
        let call = join_call(options.into_input(), &self.context);
        self.seat(self.start(Player::new(&self.context, Some(call), None, None)))
    }

    /// Takes a seat by its session token: one that the game had before a restart, or that a backend has reserved.
    ///
    /// Store [`addresses`](Self::addresses) with the token, because the first server may be gone by then.
    pub fn resume<S, O>(&self, session_token: &str) -> Seat<S, O> {
        // A reserved seat gets its login from this connection. A session token is also valid without one.
        let call = resume_call(session_token, Login::Tried, &self.context);
        self.seat(self.start(Player::new(&self.context, Some(call), None, Some(Arc::clone(&self.searches)))))
    }

    /// Waits in a [queue](crate::guide::matchmaking) without a time limit, and joins the match. To stop waiting, leave
    /// or drop the seat.
    pub fn find_match<S, O>(&self, options: MatchOptions) -> Seat<S, O> {
        let mut running = self.single.as_ref().map(|running| running.lock());
        let mut others = running.iter().flat_map(|running| running.iter().filter_map(Weak::upgrade));
        if let Some(same) = others.find(|other| other.player.lock().hand_over(&options)) {
            return self.seat(same);
        }
        drop(others);
        let ticket = Ticket::new(options, Arc::clone(&self.searches), running.is_some());
        let shared = self.start(Player::new(&self.context, None, Some(ticket), Some(Arc::clone(&self.searches))));
        if let Some(running) = &mut running {
            running.retain(|other| other.strong_count() > 0);
            running.push(Arc::downgrade(&shared));
        }
        self.seat(shared)
    }

    /// Lists the rooms once, oldest first.
    pub fn list_rooms(&self, query: ListRoomsInput) -> Pending<Result<Vec<RoomInfo>, ClientError>> {
        let mut pages = Pages::new(query);
        self.ask(call::LIST_ROOMS, pages.input(), move |answer| Ok(pages.add(answer)?.ok_or_else(|| pages.input())))
    }

    /// Lists the rooms, and follows their changes. The query's `limit` and `offset` are ignored.
    pub fn watch_rooms(&self, query: &ListRoomsInput) -> RoomList {
        RoomList::new(query, &self.context)
    }

    /// Describes one room.
    pub fn room_info(&self, room_id: &RoomId) -> Pending<Result<RoomInfo, ClientError>> {
        let read =
            |answer: &Value| RoomInfo::deserialize(answer).map_err(|error| bad_answer(call::GET_ROOM_INFO, &error));
        self.ask(call::GET_ROOM_INFO, json!({ "roomId": room_id }), move |answer| read(answer).map(Ok))
    }

    /// The URLs of all servers that the lobby knows, also those that it has learned. They are without their query,
    /// which may hold a login.
    pub fn addresses(&self) -> Vec<String> {
        let urls = self.context.memory.lock().addresses.ordered(self.context.network.now());
        urls.iter().map(|url| address::without_query(url).to_owned()).collect()
    }

    fn start(&self, player: Player) -> Arc<SeatState> {
        let shared = Arc::new(SeatState { player: Mutex::new(player), mailbox: Mutex::default() });
        let mut courier = Courier::new(Arc::clone(&shared));
        self.context.run(move |turn| courier.advance(turn));
        shared
    }

    fn seat<S, O>(&self, shared: Arc<SeatState>) -> Seat<S, O> {
        Seat::new(shared, self.context.clone())
    }

    /// Makes a call on a connection of its own. `read` returns the outcome, or else the input of a further call.
    fn ask<T: Send + 'static>(
        &self,
        name: &'static str,
        input: Value,
        mut read: impl FnMut(&Value) -> Result<Result<T, Value>, ClientError> + Send + 'static,
    ) -> Pending<Result<T, ClientError>> {
        let (reply, outcome) = oneshot::channel();
        let mut reply = Some(reply);
        let mut call = Call { name: Some(name), input, login: Login::Required };
        let mut search = None;
        self.context.run(move |turn| {
            let ended = loop {
                let begin = || Search::new(call.clone(), turn.context.config.join_deadline, turn);
                match search.get_or_insert_with(begin).poll(turn) {
                    None => return true,
                    Some(News::Failed(_, error)) => break Err(error),
                    Some(News::Found(_, answer)) => match read(&answer) {
                        Ok(Ok(value)) => break Ok(value),
                        Ok(Err(next)) => {
                            call.input = next;
                            search = None;
                        }
                        Err(error) => break Err(error),
                    },
                    Some(_) => {}
                }
            };
            drop(reply.take().map(|reply| reply.send(ended)));
            false
        });
        Pending::new(async move { outcome.await.unwrap_or(Err(ClientError::Closed)) })
    }
}

impl fmt::Debug for Lobby {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lobby").field("addresses", &self.addresses()).finish_non_exhaustive()
    }
}

/// Makes a lobby with this clock and these sockets.
pub fn lobby_on(
    network: Arc<dyn Network>,
    addresses: impl IntoIterator<Item: AsRef<str>>,
) -> Result<Lobby, ClientError> {
    let mut urls: Vec<String> = Vec::new();
    for address in addresses {
        urls.push(address::checked_url(address.as_ref(), urls.first().is_some_and(|url| address::is_secure(url)))?);
    }
    let mut addresses = AddressBook::new(urls)?;
    addresses.shuffle(|| network.random());
    let config = ClientConfig { message_bytes_max: MESSAGE_BYTES_MAX, ..ClientConfig::tolerating_stalls() };
    let context = Context::new(network, addresses, config, Handle::Lobby);
    Ok(Lobby { context, searches: Arc::default(), single: Some(Arc::default()) }.timeout(TIMEOUT))
}
