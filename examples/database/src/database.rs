//! SQLite. A file serves the servers of one machine; for a database server, use its driver's pool instead.

use std::{io, path::PathBuf, time::Duration};

use rusqlite::Connection;

/// Nothing is ever overwritten: a player's gold is the sum of its rows.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS results (id TEXT PRIMARY KEY, room TEXT, winner TEXT, prize INTEGER);
    CREATE TABLE IF NOT EXISTS earnings (id TEXT PRIMARY KEY, player TEXT, gold INTEGER);
    CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, player TEXT, price INTEGER, is_paid INTEGER);
    CREATE INDEX IF NOT EXISTS results_by_winner ON results (winner);
    CREATE INDEX IF NOT EXISTS earnings_by_player ON earnings (player);
    CREATE INDEX IF NOT EXISTS orders_by_player ON orders (player);
    CREATE VIEW IF NOT EXISTS bookings (player, gold) AS
        SELECT winner, prize FROM results
        UNION ALL SELECT player, gold FROM earnings
        UNION ALL SELECT player, -price FROM orders WHERE is_paid;";

#[derive(Clone)]
pub(crate) struct Database(pub(crate) PathBuf);

impl Database {
    /// The driver blocks, so it must not run on the threads of the rooms.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let path = self.0.clone();
        let work = tokio::task::spawn_blocking(move || {
            let connection = Connection::open(path)?;
            connection.busy_timeout(Duration::from_secs(1))?;
            connection.execute_batch(SCHEMA)?;
            query(&connection)
        });
        work.await?.map_err(io::Error::other)
    }

    pub(crate) async fn gold_of(&self, player: String) -> io::Result<i64> {
        let select = "SELECT coalesce(sum(gold), 0) FROM bookings WHERE player = ?1";
        self.run(move |db| db.query_row(select, [player], |row| row.get(0))).await
    }
}
