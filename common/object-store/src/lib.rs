//! Reads and writes immutable objects in S3 or an S3-compatible object store, with optional
//! client-side encryption.
//!
//! This crate is internal: its items may change in any release.
//!
//! `client.rs` builds the S3 client from the URL, the environment and the credentials. The reader,
//! the writer and the lock send their requests through `object.rs`, and `request.rs` runs the
//! requests on a dedicated runtime, so that any thread can wait for them. If the URL names a key
//! file, `cipher.rs` encrypts the content.
//!
//! - [`BucketUrl`] names a prefix, and holds its connection options.
//! - [`Bucket`] lists, reads and creates the objects under a prefix. An object never changes.
//! - [`ObjectReader`] and [`ObjectWriter`] stream an object of any size.
//! - [`WriterLock`] ensures that a prefix has a single writer.
//! - [`Location`] is a file or a directory that may be local or in a bucket.
//!
//! All calls block, like those of `std::fs`. Each call retries failed requests for a few seconds,
//! after which further retries are up to the caller: see [`Error::is_transient`].

mod bucket;
mod bucket_url;
mod cipher;
#[cfg(feature = "s3")]
mod client;
#[cfg(feature = "s3")]
mod credentials;
mod download;
#[cfg(feature = "s3")]
mod environment;
mod error;
#[cfg(test)]
mod fuzz;
mod location;
mod lock;
mod object;
mod reader;
mod request;
mod writer;

pub use bucket::{Bucket, Object, Page};
pub use bucket_url::{BucketUrl, is_url};
pub use error::Error;
pub use location::{FileReader, Listing, Location, NewFile};
pub use lock::WriterLock;
pub use reader::ObjectReader;
pub use writer::ObjectWriter;
