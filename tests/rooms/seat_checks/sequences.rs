//! Generated sequences of joins, leaves, saves and restores. The test keeps its own account of who has a seat.
//!
//! - No hook sees more players than `max_players`.
//! - A join succeeds exactly if a seat is free, and then nobody who has left is in the room.
//! - Everybody who has not left can return.

use proptest::{prelude::*, sample::Index};

use super::table::{Member, Table};

const SEATS: u32 = 3;
/// More would make the room refuse that player's messages, or park it.
const PANICS_MAX: usize = 2;

#[derive(Debug, Clone, Copy)]
enum Step {
    Join,
    JoinWhileReadsFail,
    Leave(Index),
    Drop(Index),
    Return(Index),
    Save,
    Crash,
    Panic(Index),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let index = any::<Index>;
    let step = prop_oneof![
        5 => Just(Step::Join),
        2 => Just(Step::JoinWhileReadsFail),
        4 => index().prop_map(Step::Leave),
        1 => index().prop_map(Step::Drop),
        2 => index().prop_map(Step::Return),
        2 => Just(Step::Save),
        3 => Just(Step::Crash),
        1 => index().prop_map(Step::Panic),
    ];
    prop::collection::vec(step, 1..30)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: test_support::command::number_variable("PROPTEST_CASES").map_or(64, |cases| cases.try_into().expect("a count")),
        max_shrink_time: 20_000,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn room_never_has_more_players_than_seats(steps in steps()) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.expect("a runtime").block_on(async {
            let mut run = Run { table: Table::new(SEATS).await, members: Vec::new(), joins: 0, panics: 0 };
            for step in steps {
                run.step(step).await;
                run.check_hooks();
            }
            for member in &mut run.members {
                run.table.come_back(member).await;
            }
            run.check_hooks();
        });
    }
}

struct Run {
    table: Table,
    members: Vec<Member>,
    joins: usize,
    panics: usize,
}

impl Run {
    async fn step(&mut self, step: Step) {
        match step {
            Step::Join => self.join().await,
            Step::JoinWhileReadsFail => self.join_while_reads_fail().await,
            Step::Save => self.table.save().await,
            Step::Crash => self.table.crash(SEATS).await,
            _ if self.members.is_empty() => {}
            Step::Return(who) => _ = self.connect(who).await,
            Step::Leave(who) => {
                let place = self.connect(who).await;
                self.table.leave(self.members.remove(place)).await;
            }
            Step::Drop(who) => who.get(&self.members).guest.drop_connection(&self.table.manager),
            Step::Panic(_) if self.panics == PANICS_MAX => {}
            Step::Panic(who) => {
                self.panics += 1;
                let place = self.connect(who).await;
                self.table.panic(&self.members[place]).await;
            }
        }
    }

    async fn connect(&mut self, who: Index) -> usize {
        let place = who.index(self.members.len());
        self.table.come_back(&mut self.members[place]).await;
        place
    }

    fn next_name(&mut self) -> String {
        self.joins += 1;
        format!("p{}", self.joins)
    }

    async fn join(&mut self) {
        let has_free_seat = self.members.len() < SEATS as usize;
        let name = self.next_name();
        let outcome = self.table.join(&name).await;
        assert_eq!(outcome.is_ok(), has_free_seat, "{:?}", outcome.err());
        self.members.extend(outcome);
        self.check_hooks();
        for player in self.table.players().iter().filter(|_| has_free_seat) {
            assert!(self.members.iter().any(|member| member.guest.id.as_str() == player), "{player} has left");
        }
    }

    async fn join_while_reads_fail(&mut self) {
        let name = self.next_name();
        self.members.extend(self.table.join_while_reads_fail(&name).await);
    }

    /// Counts the players as a game would, by its hooks.
    fn check_hooks(&self) {
        let journal = self.table.script.journal();
        let mut players = 0;
        for line in &journal {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["restore", .., count, "players"] => players = count.parse().expect("a number"),
                ["join", ..] => players += 1,
                ["leave", ..] => players -= 1,
                _ => {}
            }
            assert!(players <= SEATS, "more players than seats: {journal:#?}");
        }
    }
}
