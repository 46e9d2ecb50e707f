//! The parts that all pages are made of. `maud` escapes every text, and nothing here bypasses it.

use crate::{cache::Answer, index::Index, limits, row::Row};
use maud::{Markup, html};
use pontoon_cli::internal::{Line, Style};
use pontoon_operations::internal::Status;

/// How a state looks: each has a colour and a shape. The worst comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    Ill,
    Busy,
    Well,
    Idle,
}

impl From<Status> for Tone {
    fn from(status: Status) -> Self {
        match status {
            Status::Running | Status::Available => Self::Well,
            Status::InProgress | Status::Cordoned => Self::Busy,
            Status::Failed => Self::Ill,
            Status::Other => Self::Idle,
        }
    }
}

/// Replaces control characters with their pictures, such as ␛.
pub fn visible(text: &str) -> String {
    let picture = |it: char| match it {
        '\0'..='\u{1f}' if !matches!(it, '\n' | '\t' | '\r') => {
            char::from_u32(0x2400 + u32::from(it)).unwrap_or(' ')
        }
        _ => it,
    };
    text.chars().map(picture).collect()
}

pub fn short(text: &str) -> String {
    match text.split_at(text.floor_char_boundary(limits::TEXT_BYTES)) {
        (whole, "") => whole.to_owned(),
        (start, _) => format!("{start}…"),
    }
}

pub fn state(tone: Tone, word: &str) -> Markup {
    let class = match tone {
        Tone::Ill => "state ill",
        Tone::Busy => "state busy",
        Tone::Well => "state well",
        Tone::Idle => "state idle",
    };
    html! { span class=(class) { (word) } }
}

pub fn state_of(row: &Row) -> Markup {
    row.state
        .as_ref()
        .map(|(tone, word)| state(*tone, word))
        .unwrap_or_default()
}

/// Its id lets the script keep it when other sections come and go.
pub fn section(title: &str, aside: Markup, body: Markup) -> Markup {
    html! {
        section id=(title.replace(' ', "-")) aria-label=(title) {
            header { h2 { (title) } (aside) }
            div.card { (body) }
        }
    }
}

pub fn table(headings: &[&str], rows: Markup) -> Markup {
    html! { table { thead { tr { @for heading in headings { th { (heading) } } } } tbody { (rows) } } }
}

pub fn link(to: &str, text: &str) -> Markup {
    html! { a href=(to) { (text) } }
}

/// An address of an application. Only a web address becomes a link.
pub fn outside(address: &str) -> Markup {
    match address.split_once("://") {
        Some(("http" | "https", rest))
            if !rest.contains('*') && rest.len() < limits::TEXT_BYTES =>
        {
            html! {
                a href=(address) target="_blank" rel="noopener noreferrer" { (rest.trim_end_matches('/')) }
            }
        }
        _ => html! { span.muted { (short(address)) } },
    }
}

pub fn quiet(text: &str) -> Markup {
    html! { p.quiet { (text) } }
}

pub fn notice(text: &str) -> Markup {
    html! { p.notice role="alert" { (short(text)) } }
}

pub fn answered<T>(answer: Answer<T>, show: impl FnOnce(&T) -> Markup) -> Markup {
    match answer {
        None => quiet("Reading…"),
        Some(Err(problem)) => notice(&problem.text),
        Some(Ok(value)) => show(&value),
    }
}

/// Says so if a list is not whole.
pub fn gaps(index: &Index) -> Markup {
    match &index.problem {
        Some(problem) => notice(problem),
        None if index.is_complete => Markup::default(),
        None => quiet(&format!("Still reading: {} so far…", index.rows().len())),
    }
}

pub fn command(line: &str) -> Markup {
    html! { div.command { code { (line) } button type="button" data-copy { "Copy" } } }
}

pub fn button(action: &str, label: &str) -> Markup {
    html! { form id={ "do-" (action) } data-ask=(action) { button { (label) } } }
}

/// A plan, a diff or a failure.
pub fn difference(lines: &[Line]) -> Markup {
    let class = |line: &Line| match line.style {
        Style::Added => Some("added"),
        Style::Removed => Some("removed"),
        Style::Hunk => Some("muted"),
        Style::Total => Some("total"),
        Style::Subject => Some("subject"),
        Style::Plain | Style::Context | Style::Note => None,
    };
    let text = |line: &Line| html! { @if line.style.is_diff() { "  " } (line.text) "\n" };
    let (marked, rest) = lines.split_at(lines.len().min(limits::PLAN_LINES));
    html! {
        pre.difference tabindex="0" {
            @for line in marked { span class=[class(line)] { (text(line)) } }
            @for line in rest { (text(line)) }
        }
    }
}

/// YAML with its keys set apart from their values.
pub fn yaml(text: &str) -> Markup {
    let line = |line: &str| match line.split_once(':') {
        Some((key, rest))
            if rest.starts_with([' ', '\n'])
                && !key.trim_start_matches([' ', '-']).contains(' ') =>
        {
            html! { span.key { (key) ":" } (rest) }
        }
        _ => html! { (line) },
    };
    let mut lines = text.split_inclusive('\n');
    let marked: Vec<_> = lines.by_ref().take(limits::PLAN_LINES).map(line).collect();
    let rest: String = lines.collect();
    html! { pre aria-label="YAML" { @for line in marked { (line) } (rest) } }
}

/// Whether a cell of a kind's table says nothing.
pub fn is_blank(cell: &str) -> bool {
    matches!(cell, "" | "<none>" | "<unset>")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_look_of_a_line_follows_from_its_style_and_not_from_its_words() {
        let shown = difference(&[Style::Note.line("Plan: 1"), Style::Total.line("Sum")]).0;
        assert!(
            shown.contains("<span>Plan: 1\n</span><span class=\"total\">Sum"),
            "{shown}"
        );
    }

    #[test]
    fn markup_escapes_and_other_schemes_stay_text() {
        let shown = visible(&difference(&[Style::Added.line("+<b>\u{1b}[2J")]).0);
        assert!(shown.contains("&lt;b&gt;␛[2J"), "{shown}");
        assert!(!outside("javascript://%0aalert(1)").0.contains("href"));
        assert!(
            outside("https://a.example/\"b")
                .0
                .contains("href=\"https://a.example/&quot;b\"")
        );
    }

    #[test]
    fn a_colour_follows_from_a_whole_word_and_not_from_a_part() {
        for (tone, statuses) in [
            (Tone::Well, "Running Ready Bound"),
            (
                Tone::Busy,
                "Pending Terminating Init:1/2 Ready,SchedulingDisabled",
            ),
            (
                Tone::Ill,
                "OOMKilled Init:CrashLoopBackOff NotReady,SchedulingDisabled",
            ),
            (
                Tone::Idle,
                "Completed Suspended Serving Nothing NoErrors Initialized",
            ),
        ] {
            for status in statuses.split(' ') {
                assert_eq!(Tone::from(Status::parse(status)), tone, "{status}");
            }
        }
    }
}
