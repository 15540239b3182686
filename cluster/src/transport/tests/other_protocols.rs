//! Tests that a node recognizes an earlier release, and tells it from other servers.

use super::support::{NodeOptions, TestNode, introduce, linked, name, until};
use crate::transport::{
    handshake::HandshakeError,
    interface::{JoinFailure, PeerAddress},
    tls::{Tls, configs, crypto_provider},
};
use rustls::ServerConfig;
use std::{net::SocketAddr, sync::Arc};
use tokio::{
    io::{AsyncWriteExt, copy, sink},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// An empty HTTP/2 `SETTINGS` frame, with which the server of 0.6.0 begins.
const SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];

/// Starts a server that calls `serve` for each connection.
async fn server<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> (SocketAddr, JoinHandle<()>)
where
    F: Future<Output = ()> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let serving = async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream));
        }
    };
    (address, tokio::spawn(serving))
}

async fn plaintext_server(response: &'static [u8]) -> (SocketAddr, JoinHandle<()>) {
    server(move |mut stream| async move {
        let _ = (stream.write_all(response).await, copy(&mut stream, &mut sink()).await);
    })
    .await
}

async fn tls_server(protocol: &[u8]) -> (SocketAddr, JoinHandle<()>) {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let config = ServerConfig::builder_with_provider(crypto_provider()).with_safe_default_protocol_versions().unwrap();
    let chain = vec![made.cert.der().clone()];
    let mut config = config.with_no_client_auth().with_single_cert(chain, made.signing_key.into()).unwrap();
    config.alpn_protocols = vec![protocol.to_vec()];
    let acceptor = TlsAcceptor::from(Arc::new(config));
    server(move |stream| {
        let accepting = acceptor.accept(stream);
        async move { drop(accepting.await) }
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_join_tells_an_earlier_release_from_an_http_port() {
    let a = TestNode::start("a", NodeOptions::default()).await;
    for (address, _) in [plaintext_server(SETTINGS).await, tls_server(b"h2").await] {
        let address = address.to_string();
        assert_eq!(a.link.join(&address, Vec::new()).await, Err(JoinFailure::EarlierRelease { address }));
    }
    for (address, _) in [plaintext_server(b"HTTP/1.1 400 Bad Request\r\n\r\n").await, tls_server(b"http/1.1").await] {
        let failure = a.link.join(&address.to_string(), Vec::new()).await.unwrap_err().to_string();
        assert!(failure.contains("not its http.listen address"), "{failure}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_counts_as_an_earlier_release_until_it_is_upgraded() {
    let a = TestNode::start("a", NodeOptions::default()).await;
    let (address, earlier) = plaintext_server(SETTINGS).await;
    a.link.set_members("c1", vec![a.at(), PeerAddress { name: name("b"), address: address.to_string() }]);
    until("it is recognized", || a.link.earlier_releases() == [name("b")]).await;
    earlier.abort();
    assert!(earlier.await.is_err());
    let b = TestNode::start("b", NodeOptions { listen: Some(address), ..NodeOptions::default() }).await;
    introduce(&[&a, &b]);
    linked(&a, &b).await;
    assert_eq!(a.link.earlier_releases(), []);
}

#[tokio::test]
async fn a_client_that_also_offers_http_1_is_not_taken_for_an_earlier_release() {
    let (listener, tls) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Tls::new(None).unwrap());
    for (offered, expected) in [(&["h2"][..], Some(HandshakeError::EarlierRelease)), (&["h2", "http/1.1"], None)] {
        let (mut config, _) = configs(None).unwrap();
        config.alpn_protocols = offered.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let connecting = TlsConnector::from(Arc::new(config)).connect("localhost".try_into().unwrap(), stream);
        let (_client, accepted) = tokio::join!(connecting, tls.accept(listener.accept().await.unwrap().0));
        assert_eq!(accepted.err(), expected);
    }
}

#[tokio::test]
async fn an_earlier_release_that_dials_is_recognized() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut earlier = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    earlier.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    let accepted = Tls::new(None).unwrap().accept(listener.accept().await.unwrap().0).await;
    assert_eq!(accepted.err(), Some(HandshakeError::EarlierRelease));
}
