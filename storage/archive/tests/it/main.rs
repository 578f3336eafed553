//! Tests of a pump's archive, with real stores and a real S3 server.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod damage;
mod pump;
mod uploads;
