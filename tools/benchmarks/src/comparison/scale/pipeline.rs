//! Pipelined HTTP/1.1 for millions of requests, cheap enough to share two cores with the nodes even in an unoptimized build.
//!
//! A connection writes a batch of prepared requests and polls for the responses, so that a response wakes no task. The server handles
//! the requests of a connection one at a time, so the number of connections is the concurrency.

use futures::{StreamExt as _, stream};
use rollcall_tests::Endpoints;
use std::{
    cell::Cell,
    io::{self, ErrorKind, Read as _, Write as _},
    net::TcpStream,
    ops::Range,
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// The pause between two reads, and before a retry. Short against the time that a batch takes.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a batch may take, with its retries.
const BATCH_TIMEOUT: Duration = Duration::from_secs(180);
/// The time between two progress lines.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
const READ_BYTES: usize = 64 * 1_024;
const HEADERS_MAX: usize = 16;

/// Runs `work`, and prints the elapsed time and a `line` of progress at intervals.
pub(super) async fn with_progress<T>(work: impl Future<Output = T>, line: impl Fn() -> String) -> T {
    let (mut work, started) = (std::pin::pin!(work), Instant::now());
    loop {
        tokio::select! {
            result = &mut work => return result,
            () = sleep(PROGRESS_INTERVAL) => eprintln!("  {} s: {}", started.elapsed().as_secs(), line()),
        }
    }
}

/// The bytes of a request. `body` is JSON, or empty.
pub(super) fn request(method: &str, path: &str, token: &str, body: &str) -> Vec<u8> {
    let content = match body.len() {
        0 => String::new(),
        length => format!("Content-Type: application/json\r\nContent-Length: {length}\r\n"),
    };
    format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n{content}\r\n{body}")
        .into()
}

#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: String,
}

impl Response {
    /// The first response in `bytes` and its length, if it is complete.
    fn parse(bytes: &[u8]) -> Option<(Self, usize)> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Response::new(&mut headers);
        let httparse::Status::Complete(start) = head.parse(bytes).expect("an HTTP response") else { return None };
        let status = head.code?;
        if status == 204 {
            return Some((Self { status, body: String::new() }, start));
        }
        let length = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
        let length = length.and_then(|header| str::from_utf8(header.value).ok()?.parse::<usize>().ok());
        let end = start + length.expect("a Content-Length header");
        Some((Self { status, body: str::from_utf8(bytes.get(start..end)?).expect("UTF-8").to_owned() }, end))
    }

    fn is_transient_error(&self) -> bool {
        self.status == 429 || self.status >= 500
    }
}

/// The requests of several connections.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) completed: Cell<usize>,
    pub(super) retried: Cell<usize>,
}

/// One connection, opened on demand. It follows changes of the node list.
pub(super) struct Pipeline<'a> {
    nodes: &'a Endpoints,
    index: usize,
    counts: &'a Counts,
    /// The open connection, and the address that it leads to.
    connection: Option<(String, TcpStream)>,
    buffer: Vec<u8>,
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(nodes: &'a Endpoints, index: usize, counts: &'a Counts) -> Self {
        Self { nodes, index, counts, connection: None, buffer: vec![0; READ_BYTES] }
    }

    /// The responses, in the order of the requests. A request is retried after a lost connection, a 429 or a 5xx.
    pub(super) async fn send(&mut self, requests: &[&[u8]]) -> Vec<Response> {
        let deadline = Instant::now() + BATCH_TIMEOUT;
        let mut responses = Vec::with_capacity(requests.len());
        let mut outcome = self.exchange(requests, &mut responses, deadline).await;
        responses.resize_with(requests.len(), || Response { status: 503, body: "connection lost".into() });
        loop {
            let failed: Vec<usize> = (0..requests.len()).filter(|at| responses[*at].is_transient_error()).collect();
            let Some(first) = failed.first() else { return responses };
            assert!(Instant::now() < deadline, "a request keeps failing: {:?}, {outcome:?}", responses[*first]);
            self.counts.retried.update(|count| count + failed.len());
            sleep(POLL_INTERVAL).await;
            let (again, mut retried): (Vec<&[u8]>, _) = (failed.iter().map(|at| requests[*at]).collect(), Vec::new());
            outcome = self.exchange(&again, &mut retried, deadline).await;
            failed.into_iter().zip(retried).for_each(|(at, response)| responses[at] = response);
        }
    }

    /// Sends each request once. After an error, `responses` has those that arrived before it.
    async fn exchange(&mut self, requests: &[&[u8]], responses: &mut Vec<Response>, until: Instant) -> io::Result<()> {
        let address = self.nodes.address(self.index);
        let mut stream = match self.connection.take() {
            Some((connected_to, stream)) if connected_to == address => stream,
            _ => tokio::net::TcpStream::connect(&address).await?.into_std()?,
        };
        stream.set_nodelay(true)?;
        let (output, mut written, mut input) = (requests.concat(), 0, Vec::new());
        while responses.len() < requests.len() {
            if Instant::now() >= until {
                return Err(ErrorKind::TimedOut.into());
            }
            if written < output.len() {
                written += unless_blocked(stream.write(&output[written..]))?.unwrap_or(0);
            }
            sleep(POLL_INTERVAL).await;
            while let Some(length) = unless_blocked(stream.read(&mut self.buffer))? {
                if length == 0 {
                    return Err(ErrorKind::UnexpectedEof.into());
                }
                input.extend_from_slice(&self.buffer[..length]);
                let mut parsed = 0;
                while let Some((response, length)) = Response::parse(&input[parsed..]) {
                    parsed += length;
                    self.counts.completed.update(|count| count + usize::from(!response.is_transient_error()));
                    responses.push(response);
                }
                input.drain(..parsed);
                if length < READ_BYTES {
                    break;
                }
            }
        }
        self.connection = Some((address, stream));
        Ok(())
    }
}

fn unless_blocked(result: io::Result<usize>) -> io::Result<Option<usize>> {
    match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
        other => other.map(Some),
    }
}

/// How often a series that is held checks whether it may continue.
const HOLD_PAUSE: Duration = Duration::from_millis(50);

/// A numbered series of requests that must all succeed.
pub(super) struct Bulk<'a> {
    pub(super) name: &'a str,
    pub(super) nodes: &'a Endpoints,
    pub(super) requests: usize,
    pub(super) connections: usize,
    /// Requests per batch.
    pub(super) depth: usize,
}

impl Bulk<'_> {
    /// Sends `request(n)` for each number, and passes the body of its response to `on_response`. Prints progress.
    pub(super) async fn run(&self, request: impl Fn(usize) -> Vec<u8>, on_response: impl Fn(usize, &str)) {
        self.run_unless(|| false, request, on_response).await;
    }

    /// The same, but no batch is sent while `is_held` returns `true`.
    pub(super) async fn run_unless(
        &self,
        is_held: impl Fn() -> bool,
        request: impl Fn(usize) -> Vec<u8>,
        on_response: impl Fn(usize, &str),
    ) {
        let (next, counts, started) = (Cell::new(0), Counts::default(), Instant::now());
        let take = || Some(next.replace(next.get() + self.depth)).filter(|first| *first < self.requests);
        let work = async |index| {
            let mut pipeline = Pipeline::new(self.nodes, index, &counts);
            while let Some(first) = take() {
                while is_held() {
                    sleep(HOLD_PAUSE).await;
                }
                let numbers: Range<usize> = first..self.requests.min(first + self.depth);
                let batch: Vec<Vec<u8>> = numbers.clone().map(&request).collect();
                let responses = pipeline.send(&batch.iter().map(Vec::as_slice).collect::<Vec<_>>()).await;
                for (number, response) in numbers.zip(responses) {
                    assert!(response.status < 300, "{}: {response:?}", self.name);
                    on_response(number, &response.body);
                }
            }
        };
        let line = || {
            let (completed, retried) = (counts.completed.get(), counts.retried.get());
            format!("{}: {completed} of {} requests, {retried} retried", self.name, self.requests)
        };
        with_progress(stream::iter(0..self.connections).for_each_concurrent(None, &work), line).await;
        eprintln!("  {} s: {}", started.elapsed().as_secs(), line());
    }
}
