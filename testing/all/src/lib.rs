//! Depends on all other crates, and has no code.
//!
//! This crate is internal: its items may change in any release.
//!
//! Cargo chooses the features of a dependency by the packages that a command selects, and compiles
//! it again for each set of features. `./dev test CRATE` also selects this package. So the features
//! are always those of the whole workspace, but cargo builds only what the tests of that crate
//! need. In the same way, it gives the demo the features of the tests, so that `./dev test` does
//! not compile again what `./dev playground` has compiled.
