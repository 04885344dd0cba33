//! Matchmaking. The servers have no relay, so a player whose match is elsewhere is redirected.

mod fixture;
mod groups;
mod impostors;
mod matcher;
mod matches;
mod parties;
mod sequences;
mod tickets;
