//! A single persistent HTTP connection, with one request in flight.
//!
//! For applications that need to control which connection a request uses, such as load generators and proxies. Others should
//! use [`Client`](crate::Client), which opens connections as needed. The connection is driven by the caller's task, so that a
//! response wakes no other task.

use crate::{Answer, Server, SocketError, socket::transport};
use http_body_util::{BodyExt as _, Full};
use hyper::{
    Request,
    body::Bytes,
    client::conn::http1::{self, SendRequest},
    header::{AUTHORIZATION, CONTENT_TYPE, HOST},
};
use hyper_util::rt::TokioIo;
use std::fmt;

/// A single persistent HTTP/1.1 connection. Once a request has failed, the connection is unusable.
pub struct HttpConnection {
    sender: SendRequest<Full<Bytes>>,
    driver: http1::Connection<TokioIo<Box<dyn crate::socket::Transport>>, Full<Bytes>>,
    server: Server,
    /// The value of the header `Authorization`.
    bearer: String,
    /// The value of the header `Host`.
    host: String,
}

impl fmt::Debug for HttpConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpConnection").field("server", &self.server).finish_non_exhaustive()
    }
}

impl HttpConnection {
    /// Connects to a server. All requests are sent with `token`.
    pub fn open<'a>(server: &'a Server, token: &'a str) -> Answer<'a, Self, SocketError> {
        Box::pin(async move {
            let broken = |detail: &dyn fmt::Display| broken(server, detail);
            let transport = transport(server, &broken).await?;
            let (sender, driver) = http1::handshake(TokioIo::new(transport)).await.map_err(|e| broken(&e))?;
            let host = server.url.host_str().unwrap_or_default();
            let host = server.url.port().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"));
            Ok(Self { sender, driver, server: server.clone(), bearer: format!("Bearer {token}"), host })
        })
    }

    /// Sends a request with a JSON body, or with none if `json` is empty, and reads the whole response. Returns the status code.
    ///
    /// # Errors
    /// [`SocketError::Broken`] if the connection fails. A write may have taken effect.
    pub async fn send(&mut self, method: &str, path: &str, json: Vec<u8>) -> Result<u16, SocketError> {
        let mut request = Request::builder().method(method).uri(path);
        request = request.header(HOST, &self.host).header(AUTHORIZATION, &self.bearer);
        if !json.is_empty() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        let request = request.body(Full::from(json)).map_err(|e| broken(&self.server, &e))?;
        let sender = &mut self.sender;
        let exchange = async {
            sender.ready().await?;
            let mut response = sender.send_request(request).await?;
            while let Some(frame) = response.body_mut().frame().await {
                frame?;
            }
            Ok::<_, hyper::Error>(response.status().as_u16())
        };
        tokio::select! {
            biased;
            ended = &mut self.driver => {
                Err(broken(&self.server, &ended.err().map_or_else(|| "closed".to_owned(), |e| e.to_string())))
            }
            status = exchange => status.map_err(|e| broken(&self.server, &e)),
        }
    }
}

fn broken(server: &Server, detail: &dyn fmt::Display) -> SocketError {
    SocketError::Broken { url: server.url.to_string(), detail: detail.to_string() }
}
