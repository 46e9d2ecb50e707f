//! What is being waited for, as a spinner on standard error, where a person sits at it.

use crate::console::Terminal;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::time::Duration;

/// A spinner, or nothing at all where standard error is not a terminal. It is gone when dropped.
#[derive(Debug)]
pub struct Progress(Option<ProgressBar>);

impl Progress {
    /// Begins to turn.
    pub fn new(terminal: Terminal, message: String) -> Self {
        if !terminal.errors {
            return Self(None);
        }
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        let template = if terminal.colour {
            "{spinner:.cyan} {elapsed:>3} {wide_msg}"
        } else {
            "{spinner} {elapsed:>3} {wide_msg}"
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        bar.set_message(message);
        bar.enable_steady_tick(Duration::from_millis(100));
        Self(Some(bar))
    }

    /// Says what is waited for.
    pub fn set(&self, message: String) {
        if let Some(bar) = &self.0 {
            bar.set_message(message);
        }
    }

    /// As [`Progress::set`], for something that does not borrow the spinner.
    pub fn setter(&self) -> impl Fn(String) + Send + use<> {
        let bar = self.0.clone();
        move |message| {
            if let Some(bar) = &bar {
                bar.set_message(message);
            }
        }
    }

    /// Steps aside while something is printed.
    pub fn pause<T>(&self, print: impl FnOnce() -> T) -> T {
        match &self.0 {
            Some(bar) => bar.suspend(print),
            None => print(),
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(bar) = &self.0 {
            bar.finish_and_clear();
        }
    }
}
