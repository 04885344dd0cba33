//! Discovers the master through Redis Sentinels and tracks failovers.
//!
//! After a planned failover, the old master accepts writes for several seconds and then discards them. This module
//! therefore polls all Sentinels and uses the newest configuration. The client library's Sentinel support uses the
//! first reply instead, and needs `ROLE` or `INFO`, which ACLs often forbid.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use redis::{
    ConnectionInfo, IntoConnectionInfo, RedisConnectionInfo, RedisError, aio::MultiplexedConnection,
    cluster::NodeAddress,
};
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};

use super::{
    access::{Access, announced_address},
    connection::SharedConnection,
    failure::Failure,
};
use crate::{
    redis::options::{RedisOptions, sentinel_masters},
    util::task::{boxed, join_all, spawn},
};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The configured Sentinels.
pub(in crate::redis) struct Sentinels {
    access: Arc<Access>,
    master_name: String,
    members: Vec<Sentinel>,
}

impl Sentinels {
    /// Creates the Sentinel clients. Returns `None` unless a URL has the `sentinel_master` parameter.
    pub(in crate::redis) fn new(options: &RedisOptions, access: &Arc<Access>) -> Option<Self> {
        let master_name = sentinel_masters(&options.urls).pop_first()?;
        let members = options
            .urls
            .iter()
            .zip(&access.endpoints)
            .map(|(url, endpoint)| Sentinel::new(url, endpoint, &access.endpoints[0]));
        Some(Self { access: Arc::clone(access), master_name, members: members.collect() })
    }

    /// Finds the master, and keeps the connection `calls` pointed at the current master until the runtime ends.
    pub(in crate::redis) async fn start(mut self, calls: SharedConnection, runtime: &Handle) -> Result<(), Failure> {
        let start = async move {
            let access = &*self.access;
            let name = &self.master_name;
            let replies = join_all(self.members.iter_mut().map(|sentinel| sentinel.ask(access, name))).await;
            let latest = replies.iter().map(|reply| reply.as_ref().ok().cloned()).collect();
            let adopted = newest(replies)?;
            self.use_master(&adopted.master);
            spawn(async move {
                let reports = Mutex::new(Reports { adopted, latest });
                let members = std::mem::take(&mut self.members).into_iter().enumerate();
                join_all(members.map(|(index, sentinel)| self.follow(index, sentinel, &reports, &calls))).await;
            });
            Ok(())
        };
        runtime.spawn(boxed(start)).await.map_err(|_| Failure::no_connection())?
    }

    /// Polls one Sentinel. Each has its own loop, so that an unresponsive one does not delay the others.
    async fn follow(&self, index: usize, mut sentinel: Sentinel, reports: &Mutex<Reports>, calls: &SharedConnection) {
        let mut last_problem = None;
        loop {
            sleep(POLL_INTERVAL).await;
            let reply = sentinel.ask(&self.access, &self.master_name).await;
            let problem = reply.as_ref().err().map(|failure| failure.problem().to_owned());
            if problem.is_some() && problem != last_problem {
                tracing::warn!(url_number = index + 1, problem, "a Redis Sentinel does not name the master");
            }
            if problem.is_some() {
                self.access.silent_sentinels.lock().insert(index);
            } else {
                self.access.silent_sentinels.lock().remove(&index);
            }
            last_problem = problem;
            let changed = reports.lock().record(index, reply.ok());
            if let Some(master) = changed {
                self.use_master(&master);
                // Reconnect now, so that the subscription moves to the new master without waiting for a request.
                if let Err(failure) = calls.connection().await {
                    tracing::warn!(problem = failure.problem(), "cannot connect to the new Redis master");
                }
            }
        }
    }

    fn use_master(&self, master: &NodeAddress) {
        tracing::info!(%master, "using the Redis master that the Sentinels name");
        self.access.set_master(master.clone());
    }
}

/// The master according to one Sentinel.
#[derive(Clone, PartialEq, Eq)]
struct Report {
    /// The Sentinel's configuration version, which increases with each failover.
    config_epoch: u64,
    master: NodeAddress,
}

struct Reports {
    adopted: Report,
    /// The latest report of each Sentinel; `None` if its last poll failed.
    latest: Vec<Option<Report>>,
}

impl Reports {
    /// Records a Sentinel's report, and returns the new master if the master changed. A report with a higher epoch is
    /// always adopted. Reconfigured Sentinels restart at epoch 0, so a lower epoch can be valid too. A lower epoch is
    /// adopted only if a majority of Sentinels respond and all responses agree. A minority may have missed a failover.
    fn record(&mut self, index: usize, report: Option<Report>) -> Option<NodeAddress> {
        self.latest[index].clone_from(&report);
        let report =
            report.filter(|report| report.config_epoch > self.adopted.config_epoch || self.agree_on(report))?;
        let former = std::mem::replace(&mut self.adopted, report);
        (former.master != self.adopted.master).then(|| self.adopted.master.clone())
    }

    fn agree_on(&self, report: &Report) -> bool {
        let answers = || self.latest.iter().flatten();
        answers().count() * 2 > self.latest.len() && answers().all(|other| other == report)
    }
}

/// Returns the report with the highest epoch. If all polls failed, prefers a temporary error so
/// that the caller retries.
fn newest(replies: Vec<Result<Report, Failure>>) -> Result<Report, Failure> {
    let best = replies.into_iter().max_by_key(|reply| match reply {
        Ok(report) => (Some(report.config_epoch), true),
        Err(failure) => (None, !failure.is_denied()),
    });
    let best = best.unwrap_or_else(|| Err(Failure::no_connection()));
    best.map_err(|failure| failure.reworded(|problem| format!("no Sentinel names the master: {problem}")))
}

struct Sentinel {
    endpoint: ConnectionInfo,
    /// Credentials to send if the Sentinel rejects an anonymous request. Often only the master has a password.
    credentials: RedisConnectionInfo,
    connection: Option<MultiplexedConnection>,
}

impl Sentinel {
    /// Creates a client for one Sentinel, with the credentials in `url` or else those of the master. Selects database
    /// 0, since Sentinels have no databases.
    fn new(url: &str, endpoint: &ConnectionInfo, master: &ConnectionInfo) -> Self {
        let own = url.into_connection_info().ok().filter(|own| own.redis_settings().password().is_some());
        let credentials = own.as_ref().unwrap_or(master).redis_settings().clone().set_db(0);
        Self { endpoint: endpoint.clone(), credentials, connection: None }
    }

    async fn ask(&mut self, access: &Access, name: &str) -> Result<Report, Failure> {
        if let Some(connection) = self.connection.take() {
            let reply = timeout(access.opening, self.query(connection, name)).await;
            return reply.unwrap_or_else(|_| Err(Failure::no_connection()));
        }
        match self.ask_as(RedisConnectionInfo::default(), access, name).await {
            Err(failure) if failure.is_unauthorized() => self.ask_as(self.credentials.clone(), access, name).await,
            reply => reply,
        }
    }

    async fn ask_as(&mut self, user: RedisConnectionInfo, access: &Access, name: &str) -> Result<Report, Failure> {
        let connection = access.connect(self.endpoint.clone().set_redis_settings(user)).await?;
        self.query(connection, name).await
    }

    /// Queries the current master, and caches the connection on success.
    async fn query(&mut self, mut connection: MultiplexedConnection, name: &str) -> Result<Report, Failure> {
        // Query the address separately: during a failover, `SENTINEL MASTER` has the new epoch but the old address.
        let mut request = redis::pipe();
        request.cmd("SENTINEL").arg("MASTER").arg(name).cmd("SENTINEL").arg("GET-MASTER-ADDR-BY-NAME").arg(name);
        let (state, (host, port)): (BTreeMap<String, String>, (String, u16)) =
            request.query_async(&mut connection).await.map_err(|error| failure_of(&error, name))?;
        self.connection = Some(connection);
        let config_epoch = state.get("config-epoch").and_then(|epoch| epoch.parse().ok()).unwrap_or_default();
        let master = announced_address(&self.endpoint, &host, port).ok_or_else(Failure::no_connection)?;
        Ok(Report { config_epoch, master })
    }
}

fn failure_of(error: &RedisError, name: &str) -> Failure {
    let text = error.to_string();
    let problem = if text.contains("No such master") {
        format!("{name:?} is unknown: set sentinel_master to a name that SENTINEL MASTERS lists")
    } else if text.contains("unknown command") {
        "the URL is not that of a Sentinel: give a Sentinel's port, or remove sentinel_master".to_owned()
    } else {
        return Failure::of_connecting(error);
    };
    Failure::denied(problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentinel_that_has_missed_a_failover_is_ignored() {
        let [old, new] = ["old", "new"].map(|host| NodeAddress::new(host, 6379));
        let report = |config_epoch, master: &NodeAddress| Report { config_epoch, master: master.clone() };
        let adopted = newest(vec![Ok(report(1, &old)), Ok(report(0, &new)), Err(Failure::no_connection())]).unwrap();
        let mut reports = Reports { adopted, latest: vec![None; 2] };
        assert_eq!(reports.record(0, Some(report(2, &new))), Some(new));
        assert_eq!(reports.record(0, None), None);
        assert_eq!(reports.record(1, Some(report(1, &old))), None);
        assert_eq!(reports.record(0, Some(report(0, &old))), None);
        assert_eq!(reports.record(1, Some(report(0, &old))), Some(old), "all were rebuilt");
    }

    #[test]
    fn lower_epoch_wins_only_if_most_sentinels_agree_and_none_disagrees() {
        let report = |config_epoch, host| Report { config_epoch, master: NodeAddress::new(host, 6379) };
        let mut reports = Reports { adopted: report(1, "old"), latest: vec![None; 3] };
        assert_eq!(reports.record(0, Some(report(0, "new"))), None);
        assert_eq!(reports.record(2, Some(report(1, "old"))), None);
        assert_eq!(reports.record(1, Some(report(0, "new"))), None);
        assert_eq!(reports.record(2, None), None);
        assert_eq!(reports.record(1, Some(report(0, "new"))), Some(NodeAddress::new("new", 6379)));
    }
}
