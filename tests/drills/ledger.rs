//! The rules: no save that the surviving store has acknowledged is lost, no ended room returns, no client gives up,
//! and each purchase is paid once and delivered once.
//!
//! Each save adds a coin with a name of its own. An answer normally proves that the surviving store has that coin. A
//! *split* is the exception: it begins before a Redis replica falls behind, and ends when its master has been deposed.
//! Either of the two may have answered a call that overlaps it. Such a call binds only if the drill finds its effect
//! in the surviving Redis. Raft has no splits.

use std::collections::{BTreeMap, BTreeSet};

pub type Coins = BTreeSet<String>;
/// The coins in a store's snapshots, by room id.
pub type Contents = BTreeMap<String, Coins>;

/// Counts the beginnings and ends of splits, so it is odd during one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Era(u32);

/// What was known when a request was sent.
pub struct Call {
    room: String,
    era: Era,
    owed: Coins,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Life {
    #[default]
    Open,
    /// Was asked to end, and may have.
    Ending,
    Ended,
}

#[derive(Default)]
struct Account {
    owed: Coins,
    life: Life,
}

#[derive(Default)]
pub struct Ledger {
    era: Era,
    rooms: BTreeMap<String, Account>,
    coins: usize,
    /// The coins whose deposit no split can have undone and repeated.
    bought_once: Coins,
    pub violations: Vec<String>,
}

impl Ledger {
    pub fn era(&self) -> Era {
        self.era
    }

    /// Whether only the surviving store can have answered since `era`.
    pub fn is_whole_since(&self, era: Era) -> bool {
        era == self.era && era.0.is_multiple_of(2)
    }

    pub fn begin_split(&mut self) {
        self.era.0 |= 1;
    }

    pub fn end_split(&mut self) {
        self.era.0 = self.era.0.next_multiple_of(2);
    }

    pub fn new_coin(&mut self) -> String {
        self.coins += 1;
        format!("coin-{}", self.coins)
    }

    pub fn call(&mut self, room: &str) -> Call {
        Call { room: room.to_owned(), era: self.era, owed: self.account(room).owed.clone() }
    }

    pub fn call_to_end(&mut self, room: &str) -> Call {
        self.account(room).life = Life::Ending;
        self.call(room)
    }

    /// Records that a room has answered, after a save, with all its coins.
    pub fn saved(&mut self, Call { room, era, owed }: &Call, coins: Coins) {
        if !self.is_whole_since(*era) {
            return;
        }
        let lost = owed - &coins;
        if !lost.is_empty() {
            self.violations.push(format!("{room} has lost {} of {} saves: {lost:?}", lost.len(), owed.len()));
        }
        let owed = &mut self.account(room).owed;
        owed.retain(|coin| !lost.contains(coin));
        owed.extend(coins);
    }

    pub fn bought(&mut self, call: &Call, coin: String) {
        if self.is_whole_since(call.era) {
            self.bought_once.insert(coin);
        }
    }

    /// Checks a room that has no open order.
    pub fn delivered(&mut self, room: &str, mut coins: Vec<String>, mut items: Vec<String>, payments: &[String]) {
        coins.sort_unstable();
        items.sort_unstable();
        if coins != items {
            self.violations.push(format!("{room} has the items {items:?} for the coins {coins:?}"));
        }
        for item in items {
            let paid = payments.iter().filter(|coin| **coin == item).count();
            if paid == 0 || (paid > 1 && self.bought_once.contains(&item)) {
                self.violations.push(format!("{item} in {room} was paid {paid} times"));
            }
        }
    }

    /// Records that a room has confirmed its end.
    pub fn ended(&mut self, call: &Call, coins: Coins) {
        self.saved(call, coins);
        if self.is_whole_since(call.era) {
            self.account(&call.room).life = Life::Ended;
        }
    }

    /// Records all that the surviving store holds.
    pub fn found(&mut self, contents: Contents) {
        for (room, account) in &mut self.rooms {
            if account.life == Life::Ending && !account.owed.is_empty() && !contents.contains_key(room) {
                account.life = Life::Ended;
            }
        }
        for (room, coins) in contents {
            self.account(&room).owed.extend(coins);
        }
    }

    pub fn ended_rooms(&self) -> BTreeSet<String> {
        self.rooms_that(|account| account.life == Life::Ended)
    }

    /// The rooms that must exist.
    pub fn open_rooms(&self) -> BTreeSet<String> {
        self.rooms_that(|account| account.life == Life::Open && !account.owed.is_empty())
    }

    pub fn summary(&self) -> String {
        let kept: usize = self.rooms.values().map(|account| account.owed.len()).sum();
        format!("{kept} of {} saves were binding, and {} rooms ended", self.coins, self.ended_rooms().len())
    }

    fn rooms_that(&self, test: impl Fn(&Account) -> bool) -> BTreeSet<String> {
        self.rooms.iter().filter(|(_, account)| test(account)).map(|(room, _)| room.clone()).collect()
    }

    fn account(&mut self, room: &str) -> &mut Account {
        self.rooms.entry(room.to_owned()).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn coins(letters: &str) -> Coins {
        letters.chars().map(String::from).collect()
    }

    fn save(ledger: &mut Ledger, room: &str, letters: &str) {
        let call = ledger.call(room);
        ledger.saved(&call, coins(letters));
    }

    #[test]
    fn purchase_is_paid_and_delivered_once() {
        let list = |letters: &str| letters.chars().map(String::from).collect::<Vec<_>>();
        for (items, payments, violations) in [("a", "a", 0), ("aa", "a", 1), ("", "a", 1), ("a", "", 1), ("a", "aa", 1)]
        {
            let mut ledger = Ledger::default();
            let call = ledger.call("guild");
            ledger.bought(&call, "a".to_owned());
            ledger.delivered("guild", list("a"), list(items), &list(payments));
            assert_eq!(ledger.violations.len(), violations, "{items}, {payments}");
        }
    }

    #[test]
    fn overtaken_answer_is_no_loss() {
        let mut ledger = Ledger::default();
        let slow = ledger.call("guild");
        save(&mut ledger, "guild", "ab");
        ledger.saved(&slow, coins("a"));
        assert!(ledger.violations.is_empty());
        save(&mut ledger, "guild", "ac");
        assert_eq!(ledger.violations, [r#"guild has lost 1 of 2 saves: {"b"}"#]);
    }

    #[test]
    fn split_excuses_only_its_own_saves_that_the_survivor_lacks() {
        let mut ledger = Ledger::default();
        save(&mut ledger, "guild", "a");
        let overlapping = ledger.call("guild");
        ledger.begin_split();
        save(&mut ledger, "guild", "abc");
        ledger.found([("guild".to_owned(), coins("b"))].into());
        ledger.end_split();
        ledger.saved(&overlapping, coins("abcd"));
        save(&mut ledger, "guild", "e");
        assert_eq!(ledger.violations, [r#"guild has lost 2 of 2 saves: {"a", "b"}"#]);
    }

    #[test]
    fn end_in_a_split_binds_if_the_survivor_has_removed_the_room() {
        let mut ledger = Ledger::default();
        save(&mut ledger, "removed", "a");
        save(&mut ledger, "kept", "b");
        ledger.begin_split();
        for room in ["removed", "kept", "never stored"] {
            let call = ledger.call_to_end(room);
            ledger.ended(&call, Coins::new());
        }
        ledger.found([("kept".to_owned(), coins("b"))].into());
        assert_eq!(ledger.ended_rooms(), ["removed".to_owned()].into());
        assert!(ledger.open_rooms().is_empty());
    }
}
