//! The WebSocket client for Rollcall and Centrifugo alike.

use futures::{SinkExt as _, StreamExt as _};
use std::io;
use tokio::net::TcpStream;
use tokio_tungstenite::{
    WebSocketStream, client_async_with_config,
    tungstenite::{Message, Utf8Bytes, client::IntoClientRequest as _, protocol::WebSocketConfig},
};

/// tungstenite clears this much before each read. Its default of 128 KiB would double the generator's CPU time.
const READ_BUFFER_BYTES: usize = 2_048;

pub(crate) struct Socket(WebSocketStream<TcpStream>);

impl Socket {
    pub(crate) async fn open(address: &str, path: &str, token: Option<&str>) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut request = format!("ws://{address}{path}").into_client_request().map_err(io::Error::other)?;
        if let Some(token) = token {
            request.headers_mut().insert("authorization", format!("Bearer {token}").parse().map_err(io::Error::other)?);
        }
        let config = WebSocketConfig::default().read_buffer_size(READ_BUFFER_BYTES);
        let (socket, _) = client_async_with_config(request, stream, Some(config)).await.map_err(io::Error::other)?;
        Ok(Self(socket))
    }

    pub(crate) async fn send(&mut self, text: String) -> io::Result<()> {
        self.0.send(text.into()).await.map_err(io::Error::other)
    }

    /// The next text frame. Fails if it reports an error.
    pub(crate) async fn receive(&mut self) -> io::Result<Utf8Bytes> {
        loop {
            match self.0.next().await.ok_or(io::ErrorKind::UnexpectedEof)?.map_err(io::Error::other)? {
                Message::Text(text) if !text.contains(r#""error""#) => return Ok(text),
                Message::Ping(_) | Message::Pong(_) => {}
                other => return Err(io::Error::other(format!("{other:?}"))),
            }
        }
    }

    /// Skips frames up to one that contains `text`.
    pub(crate) async fn skip_past(&mut self, text: &str) -> io::Result<()> {
        while !self.receive().await?.contains(text) {}
        Ok(())
    }
}
