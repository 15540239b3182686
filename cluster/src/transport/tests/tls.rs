//! Tests of links with certificates.

use super::support::{NodeOptions, TestNode, introduce, linked};
use crate::transport::{
    PeersError, PeersOptions, TlsPem,
    interface::{JoinFailure, LinkError},
    peers::Peers,
};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};

/// A certificate authority for tests.
struct Authority {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).unwrap().pem();
        Self { pem, issuer: Issuer::new(params, key) }
    }

    fn node(&self, host: &str) -> TlsPem {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(vec![host.to_owned()]).unwrap().signed_by(&key, &self.issuer).unwrap();
        TlsPem {
            certificate: certificate.pem().into_bytes(),
            private_key: key.serialize_pem().into_bytes(),
            ca_certificates: self.pem.clone().into_bytes(),
        }
    }
}

async fn node(called: &str, tls: TlsPem) -> TestNode {
    TestNode::start(called, NodeOptions { tls: Some(tls), ..NodeOptions::default() }).await
}

#[tokio::test(start_paused = true)]
async fn nodes_with_certificates_from_the_same_ca_are_linked() {
    let authority = Authority::new();
    let a = node("a", authority.node("127.0.0.1")).await;
    let b = node("b", authority.node("127.0.0.1")).await;
    introduce(&[&a, &b]);
    linked(&a, &b).await;
    assert_eq!(a.control(&b, b"x").await.unwrap(), b"control: x");
    assert_eq!(a.link.join(&b.address.to_string(), b"x".to_vec()).await.unwrap(), b"join: x");
}

#[tokio::test(start_paused = true)]
async fn a_peer_without_a_certificate_from_the_trusted_ca_is_rejected() {
    let authority = Authority::new();
    let a = node("a", authority.node("127.0.0.1")).await;
    let other = Authority::new();
    let foreign = TlsPem { ca_certificates: authority.pem.clone().into_bytes(), ..other.node("127.0.0.1") };
    let plain = TestNode::start("p", NodeOptions::default()).await;
    for stranger in [node("b", foreign).await, plain] {
        introduce(&[&a, &stranger]);
        let joined = stranger.link.join(&a.address.to_string(), b"x".to_vec()).await;
        assert!(matches!(joined, Err(JoinFailure::Unreachable { .. })), "{joined:?}");
        let dialed = a.link.join(&stranger.address.to_string(), b"x".to_vec()).await.unwrap_err().to_string();
        assert!(dialed.contains("set peer.certificate on both nodes or on neither"), "{dialed}");
        assert_eq!(stranger.control(&a, b"x").await, Err(LinkError::Unreachable(a.name.clone())));
    }
    assert!(a.received.events.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_trusted_certificate_does_not_replace_the_cluster_key() {
    let authority = Authority::new();
    let a = node("a", authority.node("127.0.0.1")).await;
    let tls = Some(authority.node("127.0.0.1"));
    let b = TestNode::start("b", NodeOptions { tls, key: Some(b"another key"), ..NodeOptions::default() }).await;
    let address = a.address.to_string();
    assert_eq!(b.link.join(&address, b"x".to_vec()).await, Err(JoinFailure::WrongKey { address }));
}

#[tokio::test(start_paused = true)]
async fn a_node_whose_certificate_names_another_host_is_rejected() {
    let authority = Authority::new();
    let a = node("a", authority.node("elsewhere.example")).await;
    let b = node("b", authority.node("127.0.0.1")).await;
    let joined = b.link.join(&a.address.to_string(), b"x".to_vec()).await;
    assert!(matches!(&joined, Err(JoinFailure::Unreachable { .. })), "{joined:?}");
    assert!(a.link.join(&b.address.to_string(), b"x".to_vec()).await.is_ok(), "while the other way is as it should be");
}

#[tokio::test(start_paused = true)]
async fn unusable_certificates_prevent_the_transport_from_starting() {
    let pem = Authority::new().node("127.0.0.1");
    let swapped = TlsPem { private_key: pem.certificate.clone(), ..pem };
    let options = PeersOptions::new("127.0.0.1:0".parse().unwrap(), vec![b"k".to_vec()]);
    let bound = Peers::bind(PeersOptions { tls: Some(swapped), ..options }).await;
    assert!(matches!(bound.err(), Some(PeersError::Certificates(_))));
}

#[tokio::test(start_paused = true)]
async fn replaced_certificates_apply_in_both_directions_and_open_links_stay() {
    let (old, new) = (Authority::new(), Authority::new());
    let (a, b) = (node("a", old.node("127.0.0.1")).await, node("b", old.node("127.0.0.1")).await);
    let c = node("c", new.node("127.0.0.1")).await;
    introduce(&[&a, &b, &c]);
    linked(&a, &b).await;

    let renewed = new.node("127.0.0.1");
    let mismatched = TlsPem { private_key: new.node("127.0.0.1").private_key, ..renewed.clone() };
    assert!(matches!(a.link.replace_certificates(&mismatched), Err(PeersError::Certificates(_))));
    a.link.replace_certificates(&renewed).unwrap();
    linked(&a, &c).await;
    // `a` and `b` no longer trust each other, so only their old connections can carry this.
    assert_eq!(a.control(&b, b"x").await.unwrap(), b"control: x");
    assert_eq!(b.control(&a, b"x").await.unwrap(), b"control: x");
    assert!(b.link.join(&a.address.to_string(), b"x".to_vec()).await.is_err(), "the old CA is no longer trusted");
}
