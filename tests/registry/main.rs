//! Tests of the registry's rules, and property tests over random sequences of commands.
#![allow(unreachable_pub, missing_docs, reason = "nobody sees the items of a test binary")]

mod endings;
mod exactly_once;
mod failures;
mod golden;
mod handover;
mod joining;
mod limits;
mod offers;
mod ownership;
mod probation;
mod properties;
mod quota;
mod servers;
mod settings;
mod sleep;
mod sleep_rules;
mod steps;
mod support;
mod time;
