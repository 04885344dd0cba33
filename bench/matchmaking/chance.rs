//! Seeded random players, identical in every run.

use rand::{RngExt, SeedableRng, rngs::StdRng};

pub struct Chance(StdRng);

impl Chance {
    pub fn new() -> Self {
        Self(StdRng::seed_from_u64(1))
    }

    pub fn below(&mut self, end: usize) -> usize {
        self.0.random_range(0..end)
    }

    /// Returns a random skill rating, roughly normally distributed with mean 1,500 and standard deviation 300.
    pub fn skill(&mut self) -> f64 {
        1500.0 + 300.0 * ((0..12).map(|_| self.0.random::<f64>()).sum::<f64>() - 6.0)
    }

    /// Seconds until the next arrival in a Poisson process.
    pub fn gap(&mut self, per_second: f64) -> f64 {
        -(1.0 - self.0.random::<f64>()).ln() / per_second
    }
}
