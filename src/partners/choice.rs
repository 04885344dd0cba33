//! Chooses a server's partners. No I/O.
//!
//! Servers are placed on a hash ring by id. A server considers its next few successors, geographically near ones first,
//! and prefers those on other machines. Each server is thus chosen by about two others, and a membership change affects
//! only its neighbours. All releases must compute the same order.

use sha2::{Digest, Sha256};

use super::Attribute;
use crate::{
    manager::DistributedRoomManager,
    model::{Epoch, Metadata, Place, ServerEpoch, ServerRegistration},
};

/// How many partners a server has.
pub(super) const PARTNERS: usize = 2;
/// Number of partner candidates that each server considers. Servers prefer partners on other machines. Suppose that all
/// servers but one share a machine. Without this limit, they would all choose that one server.
const CONSIDERED: usize = 8;
/// Granularity of distances, in kilometres.
const DISTANCE_STEP_KM: f64 = 100.0;

/// A server that can be a partner.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Member {
    pub(super) server: ServerEpoch,
    pub(super) attribute: Attribute,
    place: Place,
    ring_position: u64,
}

impl Member {
    pub(super) fn of(server: &ServerRegistration) -> Option<Self> {
        Self::new(server.server_epoch(), &server.metadata)
    }

    /// Describes this server, with a placeholder epoch.
    pub(super) fn own(manager: &DistributedRoomManager) -> Option<Self> {
        let server = ServerEpoch { server_id: manager.options().server_id.clone(), epoch: Epoch(0) };
        Self::new(server, &manager.attributes())
    }

    fn new(server: ServerEpoch, metadata: &Metadata) -> Option<Self> {
        let attribute = Attribute::of(metadata)?;
        let place = Place::of(metadata);
        Some(Self { ring_position: stable_hash(&[server.server_id.as_str()]), server, attribute, place })
    }

    pub(super) fn shares_machine_with(&self, other: &Self) -> bool {
        self.attribute.machine == other.attribute.machine
    }

    /// Ranks the distance to `other`. The rank is 0 within a region. Otherwise the rank starts at 1, and grows by 1 for
    /// every `DISTANCE_STEP_KM`. The rank is infinite if the distance is unknown.
    fn distance_to(&self, other: &Self) -> f64 {
        if self.place.region.is_some() && self.place.region == other.place.region {
            return 0.0;
        }
        let points = self.place.coordinates.zip(other.place.coordinates);
        points.map_or(f64::INFINITY, |(here, there)| 1.0 + (here.distance_km(there) / DISTANCE_STEP_KM).floor())
    }
}

#[cfg(test)]
impl Member {
    pub(super) fn sample(name: &str, machine: &str, region: Option<&str>) -> Self {
        let metadata = Attribute::publish("host:1", Some(machine.to_owned()), &Metadata::EMPTY);
        let place = Place { region: region.map(str::to_owned), coordinates: None };
        let server = ServerEpoch { server_id: name.parse().unwrap(), epoch: Epoch(1) };
        Self::new(server, &place.written_to(&metadata)).unwrap()
    }
}

/// Returns the candidates for `own`, best first. The first [`PARTNERS`] are its partners.
pub(super) fn ranking<'a>(own: &Member, members: &'a [Member]) -> Vec<&'a Member> {
    let others = members.iter().filter(|other| other.server.server_id != own.server.server_id);
    let mut others: Vec<_> = others
        .map(|other| (own.distance_to(other), other.ring_position.wrapping_sub(own.ring_position), other))
        .collect();
    others.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
    let considered = others.into_iter().take(CONSIDERED).map(|(_, _, other)| other);
    let (here, elsewhere): (Vec<_>, Vec<_>) = considered.partition(|other| own.shares_machine_with(other));
    [elsewhere, here].concat()
}

/// A hash that is stable across machines and releases.
pub(super) fn stable_hash(parts: &[&str]) -> u64 {
    let digest = parts.iter().fold(Sha256::new(), |hash, part| hash.chain_update(part).chain_update([0])).finalize();
    digest.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fleet(size: usize, machine: impl Fn(usize) -> usize) -> Vec<Member> {
        (0..size).map(|n| Member::sample(&format!("s{n}"), &machine(n).to_string(), None)).collect()
    }

    fn partners<'a>(own: &Member, fleet: &'a [Member]) -> Vec<&'a Member> {
        ranking(own, fleet).into_iter().take(PARTNERS).collect()
    }

    fn most_chosen(fleet: &[Member]) -> usize {
        let chosen: Vec<_> = fleet.iter().flat_map(|own| partners(own, fleet)).collect();
        assert_eq!(chosen.len(), fleet.len() * PARTNERS);
        fleet.iter().map(|member| chosen.iter().filter(|one| **one == member).count()).max().unwrap()
    }

    #[test]
    fn each_server_is_chosen_by_two_others() {
        assert_eq!([3, 10, 100].map(|size| most_chosen(&fleet(size, |n| n))), [PARTNERS; 3]);
    }

    #[test]
    fn lone_server_on_a_second_machine_is_not_chosen_by_everyone() {
        assert_eq!(most_chosen(&fleet(100, |n| usize::from(n == 0))), CONSIDERED);
    }

    #[test]
    fn partners_are_on_other_machines() {
        let fleet = fleet(9, |n| n % 3);
        assert!(fleet.iter().all(|own| partners(own, &fleet).iter().all(|other| !own.shares_machine_with(other))));
    }

    #[test]
    fn partners_in_the_same_region_are_preferred() {
        let region = |n: usize| if n < 2 { "small" } else { ["east", "west"][n % 2] };
        let fleet: Vec<_> =
            (0..30).map(|n| Member::sample(&format!("s{n}"), &n.to_string(), Some(region(n)))).collect();
        let near = |own: &Member| partners(own, &fleet).iter().filter(|other| other.place == own.place).count();
        assert_eq!(fleet.iter().map(near).collect::<Vec<_>>(), [vec![1; 2], vec![2; 28]].concat());
    }

    #[test]
    fn removing_a_server_affects_only_servers_that_chose_it() {
        let before = fleet(100, |n| n % 20);
        let (gone, after) = before.split_first().unwrap();
        for own in after.iter().filter(|own| !partners(own, &before).contains(&gone)) {
            assert_eq!(partners(own, &before), partners(own, after));
        }
    }

    #[test]
    fn ring_hash_is_stable_across_releases() {
        assert_eq!(stable_hash(&["s1"]), 0xaa54_c8e4_24fb_8595);
    }
}
