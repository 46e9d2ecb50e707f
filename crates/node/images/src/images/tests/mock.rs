//! A registry over plain HTTP on 127.0.0.1 that can do anything wrong.

use parking_lot::Mutex;
use serde_json::json;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::image::Digest;
use crate::sample::Sample;

#[derive(Clone, Debug)]
pub struct Request {
    pub method: String,
    /// With its query.
    pub path: String,
    pub headers: HashMap<String, String>,
    pub body: String,
}

impl Request {
    pub fn header(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .map(String::as_str)
            .unwrap_or_default()
    }

    /// The first byte that is asked for.
    pub fn offset(&self) -> usize {
        let range = self.header("range").trim_start_matches("bytes=");
        range.trim_end_matches('-').parse().unwrap_or_default()
    }
}

/// What a server sends.
#[derive(Clone, Debug, Default)]
pub struct Reply {
    pub status: u16,
    pub headers: Vec<(&'static str, String)>,
    pub body: Vec<u8>,
    /// Only so many bytes of the body are sent.
    pub cut: Option<usize>,
    /// After what is sent, the connection stays open without a byte.
    pub hang: bool,
}

impl Reply {
    pub fn status(status: u16) -> Self {
        Self {
            status,
            ..Self::default()
        }
    }

    pub fn body(body: &[u8]) -> Self {
        Self {
            status: 200,
            body: body.to_vec(),
            ..Self::default()
        }
    }

    pub fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }
}

/// A running server. It ends with the test's runtime.
pub struct Mock {
    pub address: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Mock {
    pub async fn start(answer: impl Fn(&Request) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let requests: Arc<Mutex<Vec<Request>>> = Arc::default();
        let seen = Arc::clone(&requests);
        let answer = Arc::new(answer);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (seen, answer) = (Arc::clone(&seen), Arc::clone(&answer));
                tokio::spawn(async move { serve(stream, &seen, &*answer).await });
            }
        });
        Self { address, requests }
    }

    /// How often something was asked for whose path contains `part`.
    pub fn count(&self, method: &str, part: &str) -> usize {
        let requests = self.requests.lock();
        let fits = |request: &&Request| request.method == method && request.path.contains(part);
        requests.iter().filter(fits).count()
    }

    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().clone()
    }
}

/// Answers one request, and closes.
async fn serve(
    stream: TcpStream,
    seen: &Mutex<Vec<Request>>,
    answer: &(impl Fn(&Request) -> Reply + ?Sized),
) -> Option<()> {
    let mut stream = BufReader::new(stream);
    const TLS_HANDSHAKE: u8 = 22;
    if stream.fill_buf().await.ok()?.first() == Some(&TLS_HANDSHAKE) {
        return None;
    }
    let mut line = String::new();
    stream.read_line(&mut line).await.ok()?;
    let mut words = line.split_whitespace().map(ToOwned::to_owned);
    let (method, path) = (words.next()?, words.next()?);
    let mut headers = HashMap::new();
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await.ok()?;
        let Some((name, value)) = line.trim().split_once(':') else {
            break;
        };
        headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
    }
    let length: usize = headers
        .get("content-length")
        .map_or(0, |text| text.parse().unwrap_or(0));
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.ok()?;
    let request = Request {
        method,
        path,
        headers,
        body: String::from_utf8_lossy(&body).into_owned(),
    };
    let reply = answer(&request);
    seen.lock().push(request.clone());
    let mut head = format!("HTTP/1.1 {} x\r\nconnection: close\r\n", reply.status);
    if !reply
        .headers
        .iter()
        .any(|(name, _)| *name == "content-length")
    {
        head += &format!("content-length: {}\r\n", reply.body.len());
    }
    for (name, value) in &reply.headers {
        head += &format!("{name}: {value}\r\n");
    }
    stream
        .write_all(format!("{head}\r\n").as_bytes())
        .await
        .ok()?;
    if request.method != "HEAD" {
        let sent = reply.cut.unwrap_or(reply.body.len()).min(reply.body.len());
        stream.write_all(&reply.body[..sent]).await.ok()?;
    }
    stream.flush().await.ok()?;
    if reply.hang {
        std::future::pending::<()>().await;
    }
    stream.shutdown().await.ok()
}

/// The answers of a registry that has one image under every name, for several platforms.
pub fn registry(sample: &Sample) -> impl Fn(&Request) -> Reply + Send + Sync + 'static {
    let mut documents: HashMap<String, Vec<u8>> = HashMap::new();
    for blob in sample.blobs() {
        documents.insert(Digest::of(blob).to_string(), blob.to_vec());
    }
    let node = crate::platform::Platform::of_this_node();
    let entry = |digest: &Digest, architecture: &str| {
        json!({
            "mediaType": crate::manifest::OCI_MANIFEST, "digest": digest.as_str(), "size": 1,
            "platform": {"os": "linux", "architecture": architecture},
        })
    };
    let index = json!({
        "schemaVersion": 2,
        "mediaType": crate::manifest::OCI_INDEX,
        "manifests": [
            entry(&Digest::of(b"not there"), "s390x"),
            entry(&Digest::of(&sample.manifest), &node.architecture),
        ],
    });
    let index: Vec<u8> = index.to_string().into_bytes();
    documents.insert(Digest::of(&index).to_string(), index.clone());
    move |request: &Request| {
        let path = request.path.split('?').next().unwrap_or_default();
        let wanted = path.rsplit('/').next().unwrap_or_default();
        if wanted == "missing" {
            return Reply::status(404);
        }
        let body: &Vec<u8> = match documents.get(wanted) {
            Some(body) => body,
            None if path.contains("/manifests/") && !wanted.contains(':') => &index,
            None => return Reply::status(404),
        };
        let offset = request.offset();
        let reply = Reply::body(&body[offset..])
            .header("docker-content-digest", Digest::of(body).to_string());
        if offset == 0 {
            return reply;
        }
        let range = format!("bytes {offset}-{}/{}", body.len() - 1, body.len());
        Reply {
            status: 206,
            ..reply.header("content-range", range)
        }
    }
}
