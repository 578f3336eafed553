//! The layout and the style sheet of all web pages: the console, and the status pages of the pump
//! and the drainer.
//!
//! Pages are [`maud`] templates, which escape every value. A page loads no external resources.
//!
//! - [`Page`]: the frame around the content of a page.
//! - [`assets`]: the routes for the files that the frame links to.
//! - [`badge`], [`facts`], [`meter`]: components that several pages use.
//! - [`refreshing`]: a section that refreshes itself.

mod frame;
mod parts;
mod refresh;

pub use frame::{Link, Page, assets};
pub use parts::{Tone, badge, facts, meter};
pub use refresh::refreshing;
