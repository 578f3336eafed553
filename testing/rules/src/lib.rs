//! Checks the repository's own rules. The tests only read files and `cargo metadata`, so they take
//! a second.
//!
//! This crate is internal: its items may change in any release.

#[cfg(test)]
mod definitions;
#[cfg(test)]
mod dependencies;
#[cfg(test)]
mod error_reference;
#[cfg(test)]
mod files;
#[cfg(test)]
mod guarantees;
#[cfg(test)]
mod imports;
#[cfg(test)]
mod links;
#[cfg(test)]
mod metadata;
#[cfg(test)]
mod sources;
