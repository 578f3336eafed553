//! UI components that several pages use.

use maud::{Html, html};

/// The severity of a state, which selects its color. The accompanying text must convey the same
/// information.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    /// Neither good nor bad.
    Plain,
    /// Healthy.
    Good,
    /// Needs attention soon.
    Warning,
    /// Needs immediate action.
    Bad,
}

impl Tone {
    /// The class in the style sheet.
    pub fn class(self) -> &'static str {
        match self {
            Tone::Plain => "plain",
            Tone::Good => "good",
            Tone::Warning => "warning",
            Tone::Bad => "bad",
        }
    }
}

/// Renders a colored label of a word or two.
pub fn badge(tone: Tone, text: &str) -> Html {
    html! { span class={ "badge " (tone.class()) } { (text) } }
}

/// Renders names and their values as a definition list.
pub fn facts<'a>(facts: impl IntoIterator<Item = (&'a str, Html)>) -> Html {
    html! { dl.facts { @for (name, value) in facts { dt { (name) } dd { (value) } } } }
}

/// A bar that is filled to `share`, from 0 to 1.
pub fn meter(tone: Tone, share: f64) -> Html {
    let percent = (share.clamp(0.0, 1.0) * 100.0).round();
    html! {
        span class={ "meter " (tone.class()) } role="img" aria-label={ (percent) " %" } {
            span style={ "width: " (percent) "%" } {}
        }
    }
}
