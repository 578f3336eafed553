//! The frame and the style sheet of all web pages: the console, and the own pages of pump and
//! drainer.
//!
//! Pages are [`maud`] templates, which escape every value. A page loads nothing from the network.
//!
//! - [`Page`]: the frame around the content of a page.
//! - [`assets`]: the routes for the files that the frame links to.
//! - [`badge`], [`facts`], [`meter`]: parts that several pages use.
//! - [`refreshing`]: a part that refreshes itself.

mod frame;
mod parts;
mod refresh;

pub use frame::{Link, Page, assets};
pub use parts::{Tone, badge, facts, meter};
pub use refresh::refreshing;
