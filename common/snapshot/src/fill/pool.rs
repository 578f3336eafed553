//! A bounded connection pool that opens its connections lazily.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::Error;

pub(super) struct Pool<T> {
    idle: Arc<Mutex<Vec<T>>>,
    places: Arc<Semaphore>,
}

/// A connection in use. Dropping it closes the connection, which may be inside a statement.
pub(super) struct Lease<T> {
    connection: T,
    idle: Arc<Mutex<Vec<T>>>,
    _place: OwnedSemaphorePermit,
}

impl<T> Pool<T> {
    pub(super) fn new(size: usize, idle: Vec<T>) -> Self {
        Pool { idle: Arc::new(Mutex::new(idle)), places: Arc::new(Semaphore::new(size)) }
    }

    /// Waits for a connection. Runs `connect` only if none is idle.
    pub(super) async fn take(
        &self,
        connect: impl Future<Output = Result<T, Error>>,
    ) -> Result<Lease<T>, Error> {
        let place = Arc::clone(&self.places).acquire_owned().await;
        let place = place.map_err(|_| Error::ReceiverClosed)?;
        let idle = self.idle.lock().pop();
        let connection = match idle {
            Some(connection) => connection,
            None => connect.await?,
        };
        Ok(Lease { connection, idle: Arc::clone(&self.idle), _place: place })
    }

    pub(super) fn take_idle(&self) -> Vec<T> {
        std::mem::take(&mut self.idle.lock())
    }
}

impl<T> Lease<T> {
    pub(super) fn give_back(self) {
        self.idle.lock().push(self.connection);
    }
}

impl<T> Deref for Lease<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.connection
    }
}

impl<T> DerefMut for Lease<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.connection
    }
}
