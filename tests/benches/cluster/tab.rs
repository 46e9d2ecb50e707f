//! `pontoon console`, and what a browser's tab says to it. Nothing is drawn.

use crate::server::Server;
use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use futures::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use std::{process::Stdio, time::Duration};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Message};
use tokio_tungstenite::{WebSocketStream, client_async};

/// Long enough that a slow machine gives a worse figure, and no failed run.
const PAGE_TIMEOUT: Duration = Duration::from_secs(600);

/// The only tab of a console, which ends with it.
pub struct Tab {
    console: Child,
    host: String,
    socket: WebSocketStream<TcpStream>,
    visit: u64,
    /// Of all messages so far.
    pub bytes: usize,
    parts: Vec<String>,
}

#[derive(serde::Deserialize)]
pub struct Page {
    visit: u64,
    parts: Vec<Part>,
    #[serde(skip)]
    pub html: String,
    pub complete: bool,
}

#[derive(serde::Deserialize)]
#[serde(untagged)]
enum Part {
    Known(usize),
    New(String),
}

impl Tab {
    /// Starts a console and signs in. Its cache is empty.
    pub async fn start(server: &Server) -> Result<Self> {
        let mut console = Command::from(server.client()?)
            .arg("console")
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let (printed, mut line) = (console.stdout.as_mut().context("no output")?, String::new());
        BufReader::new(printed).read_line(&mut line).await?;
        let link = line.trim().split_once("http://");
        let (host, code) = link
            .and_then(|it| it.1.split_once("/#code="))
            .context("no link")?;
        let step = json!({"step": "code", "code": code}).to_string();
        let answer = call(host, "POST /sign-in", &step).await?;
        let answer: Value = serde_json::from_str(answer.lines().next_back().unwrap_or(""))?;
        let token = URL_SAFE_NO_PAD.encode(answer["token"].as_str().context("no token")?);
        let request = ClientRequestBuilder::new(format!("ws://{host}/socket").parse()?)
            .with_header("origin", format!("http://{host}"))
            .with_sub_protocol("pontoon")
            .with_sub_protocol(format!("token.{token}"));
        let stream = TcpStream::connect(host).await?;
        stream.set_nodelay(true)?;
        let (socket, _) = Box::pin(client_async(request, stream)).await?;
        Ok(Self {
            console,
            host: host.to_owned(),
            socket,
            visit: 0,
            bytes: 0,
            parts: Vec::new(),
        })
    }

    pub fn pid(&self) -> Result<u32> {
        self.console.id().context("the console has ended")
    }

    /// The bytes of the document and of the files that it names, with their headers.
    pub async fn file_bytes(&self) -> Result<usize> {
        let document = call(&self.host, "GET /", "").await?;
        let mut bytes = document.len();
        for path in document.split('"').filter(|it| it.starts_with("/assets/")) {
            bytes += call(&self.host, &format!("GET {path}"), "").await?.len();
        }
        Ok(bytes)
    }

    pub async fn open(&mut self, url: &str) -> Result<()> {
        self.visit += 1;
        let message = json!({"type": "open", "url": url, "visit": self.visit});
        Ok(self.socket.send(Message::text(message.to_string())).await?)
    }

    /// The next version of the open page that is wanted.
    pub async fn until(&mut self, is_wanted: impl Fn(&Page) -> bool) -> Result<Page> {
        let deadline = tokio::time::Instant::now() + PAGE_TIMEOUT;
        loop {
            let message = tokio::time::timeout_at(deadline, self.socket.next()).await?;
            let message = message.context("the console has closed the socket")??;
            self.bytes += message.len();
            let Ok(mut page) = serde_json::from_slice::<Page>(&message.into_data()) else {
                continue;
            };
            let parts = page.parts.drain(..).map(|part| match part {
                Part::Known(at) => self.parts[at].clone(),
                Part::New(text) => text,
            });
            self.parts = parts.collect();
            page.html = self.parts.concat();
            if page.visit == self.visit && is_wanted(&page) {
                return Ok(page);
            }
        }
    }
}

/// The whole answer, with its head.
async fn call(host: &str, request: &str, body: &str) -> Result<String> {
    let (mut stream, mut answer) = (TcpStream::connect(host).await?, String::new());
    let sent = format!(
        "{request} HTTP/1.1\r\nhost: {host}\r\norigin: http://{host}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(sent.as_bytes()).await?;
    stream.read_to_string(&mut answer).await?;
    ensure!(answer.starts_with("HTTP/1.1 200"), "{request}: {answer}");
    Ok(answer)
}
