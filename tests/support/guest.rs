//! A login for `--guests`. Its id must never change, since profiles are stored under it.

pub const GUEST_TOKEN: &str = "guest:0123456789-0123456789-0123456789";
pub const GUEST_ID: &str = "guest-de845d13c5b6d6b79fa30ffca5bb6dc3";
