//! Tests of rooms whose rules are a script, on real nodes. Those with the other clients are in `tests/sdk`.
#![expect(clippy::expect_used, reason = "a helper of a test that cannot go on fails it")]

mod bad_inputs;
mod bugs;
mod built_ins;
mod dev;
mod entries;
mod fixture;
mod generated;
mod guests;
mod hooks;
mod large_games;
mod loading;
mod loops;
mod matching;
mod memory;
mod objects;
mod packages;
mod profiles;
mod ranked;
mod ranked_operation;
mod releases;
mod reliable;
mod requests;
mod seats;
mod sequences;
mod slow_restores;
mod support_cases;
mod transfers;
mod unchanged_views;
mod views;
mod warnings;
mod web;
