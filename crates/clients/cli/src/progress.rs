//! What is being waited for, on standard error: a spinner at a terminal, and elsewhere a line now and then.

use crate::{console::Console, limits::PROGRESS_PERIOD};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::io::Write;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// It ends when dropped.
#[derive(Debug)]
pub struct Progress {
    /// Hidden without a terminal, where it only holds the message.
    bar: ProgressBar,
    /// Its drop ends the lines.
    _lines: Option<mpsc::SyncSender<()>>,
}

impl Progress {
    /// Begins. A short wait prints nothing without a terminal.
    pub fn new(console: &Console, message: String) -> Self {
        let terminal = console.terminal();
        if !terminal.errors {
            let bar = ProgressBar::hidden().with_message(message);
            let print = || print_lines(bar.clone(), PROGRESS_PERIOD, std::io::stderr());
            let _lines = console.is_standard().then(print);
            return Self { bar, _lines };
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
        Self { bar, _lines: None }
    }

    /// Says what is waited for.
    pub fn set(&self, message: String) {
        self.bar.set_message(message);
    }

    /// As [`Progress::set`], for something that does not borrow the spinner.
    pub fn setter(&self) -> impl Fn(String) + Send + use<> {
        let bar = self.bar.clone();
        move |message| bar.set_message(message)
    }

    /// Steps aside while something is printed.
    pub fn pause<T>(&self, print: impl FnOnce() -> T) -> T {
        self.bar.suspend(print)
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Prints the bar's message each period, until the result is dropped.
fn print_lines(
    bar: ProgressBar,
    period: Duration,
    mut errors: impl Write + Send + 'static,
) -> mpsc::SyncSender<()> {
    let (running, ended) = mpsc::sync_channel(0);
    // The command goes on without these lines if there is no thread, or nobody reads them.
    let _ = std::thread::Builder::new().spawn(move || {
        while ended.recv_timeout(period) == Err(RecvTimeoutError::Timeout) {
            let message = Some(bar.message()).filter(|it| !it.is_empty());
            let message = message.as_deref().unwrap_or("waiting");
            let line = format!("Progress after {} s: {message}\n", bar.elapsed().as_secs());
            let _ = errors.write_all(line.as_bytes());
        }
    });
    running
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::Captured;

    #[tokio::test]
    async fn without_a_terminal_each_line_has_the_latest_message() {
        let (bar, errors) = (ProgressBar::hidden(), Captured::new());
        let _running = print_lines(bar.clone(), Duration::from_millis(1), errors.clone());
        errors.until(" s: waiting\n").await;
        bar.set_message("3 of 7 volumes");
        errors.until(" s: 3 of 7 volumes\n").await;
    }
}
