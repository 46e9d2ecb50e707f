//! A program's own streams, for runtimes that let callers attach to them. Others say that they do
//! not.

use bytes::Bytes;

use super::case::{Case, Subject, in_time};
use super::exec::{self, send};
use crate::contract::exec::{ExecInput, ExecSession, TerminalSize};
use crate::contract::id::ContainerId;
use crate::error::RuntimeError;

/// Attaches to a container; `None` where the runtime says that it cannot.
async fn attach<S: Subject>(case: &Case<S>, id: &ContainerId) -> Option<ExecSession> {
    match in_time("attach", case.runtime().attach(id)).await {
        Err(RuntimeError::Unsupported { .. }) => None,
        attached => Some(attached.expect("the container can be attached to")),
    }
}

/// Who attaches to a terminal sees what the program writes, and it reads what they type. The log
/// has the same.
pub async fn a_terminal_can_be_attached_to<S: Subject>(case: Case<S>) {
    let mut spec = case.script("read word; echo $(stty size) got $word; read word; exit 5");
    (spec.tty, spec.stdin) = (true, true);
    let status = case.start(&spec).await.expect("it starts");
    if let Some(mut session) = attach(&case, &status.id).await {
        let size = TerminalSize {
            columns: 101,
            rows: 31,
        };
        send(&session, ExecInput::Resize(size)).await;
        send(&session, ExecInput::Stdin(Bytes::from_static(b"hello\n"))).await;
        exec::read_until(&mut session, "31 101 got hello").await;
        // Whoever comes back finds the program as it was left.
        drop(session);
        let session = attach(&case, &status.id).await.expect("it could before");
        send(&session, ExecInput::Stdin(Bytes::from_static(b"end\n"))).await;
        let (code, _, _) = in_time("end", exec::collect(session))
            .await
            .expect("it ends");
        assert_eq!(code, 5);
        let log = String::from_utf8_lossy(&case.log(&spec)).into_owned();
        assert!(log.contains("got hello"), "{log}");
    }
    case.finish().await;
}

/// Without a terminal both streams are apart, and input can have an end.
pub async fn input_ends_with_the_first_who_had_some<S: Subject>(case: Case<S>) {
    let mut spec = case.script("cat; echo done >&2; exit 3");
    (spec.stdin, spec.stdin_once) = (true, true);
    let status = case.start(&spec).await.expect("it starts");
    if let Some(session) = attach(&case, &status.id).await {
        let text = "0123456789abcde\n".repeat(1 << 16);
        let (input, typed) = (session.input.clone(), Bytes::from(text.clone()));
        let typing = tokio::spawn(async move {
            for chunk in typed.chunks(30_000) {
                let chunk = Bytes::copy_from_slice(chunk);
                input
                    .send(ExecInput::Stdin(chunk))
                    .await
                    .expect("it listens");
            }
            input
                .send(ExecInput::StdinClosed)
                .await
                .expect("it listens");
        });
        let (code, stdout, stderr) = in_time("end", exec::collect(session))
            .await
            .expect("it ends");
        in_time("typing", typing).await.expect("all was typed");
        assert_eq!((code, stderr.as_str()), (3, "done\n"));
        assert!(stdout == text, "{} of {} bytes", stdout.len(), text.len());
    }
    case.finish().await;
}
