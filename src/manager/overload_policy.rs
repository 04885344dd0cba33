//! The setting for a server that lacks CPU time or memory.

/// What a server does when it lacks CPU time or memory: see [sizing](crate::guide::sizing#overload). The status reports
/// an overload with each of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum OverloadPolicy {
    /// As `Avoid`. While it is overloaded, it also moves rooms to servers that have spare CPU and this policy. Only
    /// this policy moves rooms from behind a [cut link](crate::guide::guarantees#network-faults).
    Move,
    /// New rooms go to other servers while it is busy, and it takes no more rooms than fit into its memory.
    Avoid,
    /// Only its number of rooms and its capacity count.
    Ignore,
}
