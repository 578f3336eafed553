//! Replaces the producer's client in a build without librdkafka.

use tokio::sync::mpsc::UnboundedSender;

use crate::report::{Failure, Report, SizeLimit};
use crate::{Error, ProducerSettings};

#[derive(Debug)]
pub(crate) enum Link {}

impl Link {
    pub(crate) fn check(_: &ProducerSettings) -> Result<(), Error> {
        Err(Error::NotBuilt)
    }

    pub(crate) async fn connect(
        _: &ProducerSettings,
        _: UnboundedSender<Report>,
    ) -> Result<(Self, SizeLimit), Error> {
        Err(Error::NotBuilt)
    }

    pub(crate) fn send(&self, _: &str, _: u64, _: &[u8]) -> Result<(), Failure> {
        match *self {}
    }

    pub(crate) fn explain(&self, _: String) -> String {
        match *self {}
    }
}
