//! The commands for operators.

use clap::Subcommand;

use super::{
    Failure, backlog, backup, cert, drain, export, import, move_to_redis, orders, process_one, query, raise_shards,
    recover, remove_member, restore, retry, rooms, servers, status,
};

#[derive(Debug, Subcommand)]
pub(super) enum OperatorCommand {
    /// Show the status of a node, its cluster and its servers
    Status(status::Arguments),
    /// List the servers that are online
    Servers(query::Query),
    /// List rooms
    Rooms(rooms::Arguments),
    /// Move all rooms off a server; it keeps running without rooms until it is stopped
    Drain(query::ChangeRequest),
    /// Drain a server and permanently remove its node from the cluster; its process exits
    Leave(query::ChangeRequest),
    RemoveMember(remove_member::Arguments),
    /// Lock a room so that no new players can join
    Lock(orders::RoomArguments),
    /// Unlock a room so that new players can join
    Unlock(orders::RoomArguments),
    /// Move a room to another server, with its players
    Move(orders::MoveArguments),
    /// Permanently close a room and delete its state
    Dispose(orders::DisposeArguments),
    Retry(retry::Arguments),
    /// Remove a player from its room
    Kick(orders::KickArguments),
    /// Lift a player's ban
    Unban(orders::UnbanArguments),
    Backlog(backlog::Arguments),
    Export(export::Arguments),
    Import(import::Arguments),
    Backup(backup::Arguments),
    Restore(restore::Arguments),
    Recover(recover::Arguments),
    MoveToRedis(move_to_redis::Arguments),
    RaiseShards(raise_shards::Arguments),
    /// Generate a cluster secret or print the operator token
    Cert(cert::Arguments),
}

impl OperatorCommand {
    pub(super) fn run(self) -> Result<(), Failure> {
        process_one::exit_on_signal()?;
        match self {
            Self::Status(arguments) => status::run(&arguments),
            Self::Servers(query) => servers::run(&query),
            Self::Rooms(arguments) => rooms::run(&arguments),
            Self::Drain(request) => drain::run(&request, "/admin/drain"),
            Self::Leave(request) => drain::run(&request, "/admin/leave"),
            Self::RemoveMember(arguments) => remove_member::run(&arguments),
            Self::Lock(arguments) => orders::lock(&arguments),
            Self::Unlock(arguments) => orders::unlock(&arguments),
            Self::Move(arguments) => orders::move_room(&arguments),
            Self::Dispose(arguments) => orders::dispose(&arguments),
            Self::Retry(arguments) => retry::run(&arguments),
            Self::Kick(arguments) => orders::kick(&arguments),
            Self::Unban(arguments) => orders::unban(&arguments),
            Self::Backlog(arguments) => backlog::run(&arguments),
            Self::Export(arguments) => export::run(&arguments),
            Self::Import(arguments) => import::run(&arguments),
            Self::Backup(arguments) => backup::run(&arguments),
            Self::Restore(arguments) => restore::run(&arguments),
            Self::Recover(arguments) => recover::run(&arguments),
            Self::MoveToRedis(arguments) => move_to_redis::run(&arguments),
            Self::RaiseShards(arguments) => raise_shards::run(&arguments),
            Self::Cert(arguments) => cert::run(&arguments),
        }
    }
}
