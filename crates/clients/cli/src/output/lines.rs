//! Lines that know what they are. A terminal and the web console each give them their own look.

use crate::console::Console;
use similar::{ChangeTag, TextDiff};
use std::{io, time::Duration};

/// What a line is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// Any other line.
    Plain,
    /// It names an object, and the next lines are about that.
    Subject,
    /// The counts of a plan.
    Total,
    /// The head of a hunk in a diff.
    Hunk,
    /// A diff's line that both sides have.
    Context,
    /// A diff's line that only the new side has.
    Added,
    /// A diff's line that only the old side has.
    Removed,
    /// A warning or a remark, which belongs on standard error.
    Note,
}

/// One line of output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// What it is.
    pub style: Style,
    /// Without indentation and line end.
    pub text: String,
}

impl Style {
    /// A line of this style.
    pub fn line(self, text: impl Into<String>) -> Line {
        Line {
            style: self,
            text: text.into(),
        }
    }

    /// Each line of a text.
    pub fn lines(self, text: &str) -> impl Iterator<Item = Line> {
        text.lines().map(move |line| self.line(line))
    }

    /// Whether it is part of a diff, which a plan indents.
    #[must_use]
    pub const fn is_diff(self) -> bool {
        matches!(
            self,
            Self::Hunk | Self::Context | Self::Added | Self::Removed
        )
    }
}

/// A unified diff. After `timeout`, it settles for a longer one than needed.
#[must_use]
pub fn diff(before: &str, after: &str, timeout: Option<Duration>) -> Vec<Line> {
    let mut config = TextDiff::configure();
    if let Some(timeout) = timeout {
        config.timeout(timeout);
    }
    let (diff, mut lines) = (config.diff_lines(before, after), Vec::new());
    for hunk in diff.unified_diff().iter_hunks() {
        lines.push(Style::Hunk.line(hunk.header().to_string()));
        lines.extend(hunk.iter_changes().map(|change| {
            let style = match change.tag() {
                ChangeTag::Equal => Style::Context,
                ChangeTag::Insert => Style::Added,
                ChangeTag::Delete => Style::Removed,
            };
            let text = change.value().trim_end_matches('\n');
            style.line(format!("{}{text}", change.tag()))
        }));
    }
    lines
}

/// The lines as one text.
pub(crate) fn joined(lines: &[Line]) -> String {
    lines.iter().flat_map(|line| [&line.text, "\n"]).collect()
}

/// Prints lines, with those of diffs behind `indent`.
pub(crate) fn print(console: &mut Console, lines: &[Line], indent: &str) -> io::Result<()> {
    for Line { style, text } in lines {
        let indent = if style.is_diff() { indent } else { "" };
        let colour = match style {
            Style::Added => Some(32),
            Style::Removed => Some(31),
            Style::Hunk => Some(36),
            _ => None,
        };
        match colour.filter(|_| console.colours()) {
            Some(code) => console.line(&format!("{indent}\u{1b}[{code}m{text}\u{1b}[0m"))?,
            None if *style == Style::Note => console.note(text),
            None => console.line(&format!("{indent}{text}"))?,
        }
    }
    Ok(())
}
