//! The state and the layout that all pages share.

use std::sync::Arc;

use binlog_cli::without_password;
use binlog_hints::common_flags::source_arguments;
use binlog_render::masks::Masks;
use binlog_status_page::page::{Link, Page};
use binlog_types::{ClockHandle, Ts};
use maud::html;
use tokio::sync::Semaphore;

use crate::settings::Settings;

/// How many queries run at once. Each needs as much memory as a reparo command.
pub(crate) const MAX_QUERIES: usize = 3;

/// The navigation: the title and the path of each page.
const PAGES: [(&str, &str); 6] = [
    ("Now", "/now"),
    ("When", "/"),
    ("This row", "/row"),
    ("Undo", "/undo"),
    ("Rescue", "/rescue"),
    ("Recovery window", "/window"),
];

/// What the handler of every page gets, as `State<Arc<Console>>`.
#[derive(Debug)]
pub(crate) struct Console {
    /// `settings.window.range` is the source. Its `cluster` says how to reach the registry and the
    /// nodes, with TLS.
    pub(crate) settings: Settings,
    /// The columns whose values no page shows.
    pub(crate) masks: Masks,
    pub(crate) clock: ClockHandle,
    /// Each running query has a permit.
    pub(crate) queries: Arc<Semaphore>,
}

impl Console {
    pub(crate) fn new(settings: Settings, masks: Masks, clock: ClockHandle) -> Self {
        Console { settings, masks, clock, queries: Arc::new(Semaphore::new(MAX_QUERIES)) }
    }

    /// The current time.
    pub(crate) fn now(&self) -> Ts {
        Ts::compose(self.clock.unix_millis(), 0)
    }

    /// Whether `-mask` is set. Then the console writes no SQL, because SQL needs all values.
    pub(crate) fn has_masks(&self) -> bool {
        !self.masks.is_empty()
    }

    /// Returns the frame of a page. The navigation highlights the link named `title`.
    pub(crate) fn page(&self, title: &str) -> Page {
        let arguments = source_arguments(&self.settings.window.range);
        let sources = arguments.windows(2).filter(|words| words[0].starts_with("-from"));
        let sources: Vec<String> = sources.map(|words| without_password(&words[1])).collect();
        let zone = binlog_types::output_zone();
        let offset = || {
            let now =
                jiff::Timestamp::from_millisecond(self.now().physical() as i64).unwrap_or_default();
            format!("UTC{}", zone.to_offset(now))
        };
        Page {
            title: title.to_owned(),
            subject: format!(
                "{} · times in {}",
                sources.join(", "),
                zone.iana_name().map_or_else(offset, str::to_owned)
            ),
            links: PAGES
                .iter()
                .filter(|(_, path)| *path != "/rescue" || self.settings.live.is_some())
                .map(|(label, path)| Link { label, href: (*path).to_owned() })
                .collect(),
            head: Some(html! {
                link rel="stylesheet" href="/console.css";
                script src="/console.js" defer {}
            }),
        }
    }
}
