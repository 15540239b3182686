//! TLS 1.3 for every peer connection. It encrypts the traffic; the [handshake](super::handshake) inside it authenticates the nodes.
//!
//! By default a node presents a throwaway certificate, and accepts any. With configured certificates, both sides must also present one from
//! a trusted CA. New certificates apply to new connections; open ones stay open.

use super::{
    handshake::HandshakeError,
    keys::SessionBinding,
    local_addresses::host,
    options::{PeersError, TlsPem},
    socket::Socket,
};
use parking_lot::RwLock;
use rustls::{
    ClientConfig, ConnectionCommon, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    server::WebPkiClientVerifier,
    version::TLS13,
};
use std::{error::Error, io, sync::Arc};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// The ALPN name of the link protocol. A change of the frames or the handshake, other than an added field, needs a new name.
const PROTOCOL: &[u8] = b"rollcall/1";
/// Negotiated only to recognize a release up to 0.6.0 that has certificates.
const HTTP2: &[u8] = b"h2";
/// The label under which both ends export the secret of their session (RFC 8446, section 7.5).
const EXPORTER_LABEL: &[u8] = b"EXPORTER-rollcall-cluster-key";

/// An encrypted connection whose other end is not authenticated yet.
pub(crate) type Session = (TlsStream<Socket>, SessionBinding);

/// The TLS state of a node's links.
pub(crate) struct Tls(RwLock<(TlsConnector, TlsAcceptor)>);

impl Tls {
    /// Uses these certificates, or else a throwaway one.
    pub(crate) fn new(pem: Option<&TlsPem>) -> Result<Self, PeersError> {
        endpoints(pem).map(|endpoints| Self(RwLock::new(endpoints)))
    }

    /// Replaces the certificates. If they cannot be used, the old ones stay.
    pub(crate) fn replace(&self, pem: &TlsPem) -> Result<(), PeersError> {
        *self.0.write() = endpoints(Some(pem))?;
        Ok(())
    }

    /// Starts TLS with the node that advertises `address`. A configured certificate there must be valid for its host.
    pub(crate) async fn connect(&self, stream: TcpStream, address: &str) -> Result<Session, HandshakeError> {
        // A host that no certificate can name may still resolve.
        let name = ServerName::try_from(host(address).to_owned()).unwrap_or(stream.peer_addr()?.ip().into());
        let connecting = self.0.read().0.connect(name, Socket::new(stream)?);
        let stream = connecting.into_fallible().await.map_err(failure)?;
        let binding = binding(stream.get_ref().1)?;
        Ok((stream.into(), binding))
    }

    /// Starts TLS on an incoming connection.
    pub(crate) async fn accept(&self, stream: TcpStream) -> Result<Session, HandshakeError> {
        let accepting = self.0.read().1.accept(Socket::new(stream)?);
        let stream = accepting.into_fallible().await.map_err(failure)?;
        let binding = binding(stream.get_ref().1)?;
        Ok((stream.into(), binding))
    }
}

fn failure((error, socket): (io::Error, Socket)) -> HandshakeError {
    if socket.began_as_http2() { HandshakeError::EarlierRelease } else { error.into() }
}

fn binding<Side>(session: &ConnectionCommon<Side>) -> Result<SessionBinding, HandshakeError> {
    match session.alpn_protocol() {
        Some(HTTP2) => Err(HandshakeError::EarlierRelease),
        _ => match session.export_keying_material([0; 32], EXPORTER_LABEL, None) {
            Ok(secret) => Ok(SessionBinding(secret)),
            Err(error) => Err(HandshakeError::Tls(error.to_string())),
        },
    }
}

#[expect(deprecated, reason = "ring lacks post-quantum key exchange; decision record 0005")]
pub(super) fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn endpoints(pem: Option<&TlsPem>) -> Result<(TlsConnector, TlsAcceptor), PeersError> {
    let (mut client, mut server) = configs(pem).map_err(|error| PeersError::Certificates(error.to_string()))?;
    client.alpn_protocols = vec![PROTOCOL.to_vec(), HTTP2.to_vec()];
    // Browsers and curl offer both versions of HTTP, and must not be taken for an earlier release, which offers only HTTP/2.
    server.alpn_protocols = vec![PROTOCOL.to_vec(), b"http/1.1".to_vec(), HTTP2.to_vec()];
    // Connections last long, and a resumed session would skip the check of a certificate.
    client.resumption = Resumption::disabled();
    server.send_tls13_tickets = 0;
    Ok((Arc::new(client).into(), Arc::new(server).into()))
}

pub(super) fn configs(pem: Option<&TlsPem>) -> Result<(ClientConfig, ServerConfig), Box<dyn Error>> {
    let provider = crypto_provider();
    let client = ClientConfig::builder_with_provider(provider.clone()).with_protocol_versions(&[&TLS13])?;
    let server = ServerConfig::builder_with_provider(provider.clone()).with_protocol_versions(&[&TLS13])?;
    let Some(pem) = pem else {
        let throwaway = rcgen::generate_simple_self_signed(["rollcall".to_owned()])?;
        let chain = vec![throwaway.cert.der().clone()];
        let verifier = Arc::new(AnyCertificate(provider.signature_verification_algorithms));
        return Ok((
            client.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth(),
            server.with_no_client_auth().with_single_cert(chain, throwaway.signing_key.into())?,
        ));
    };
    let certificates = |pem| CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    let (chain, key) = (certificates(&pem.certificate)?, PrivateKeyDer::from_pem_slice(&pem.private_key)?);
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates(&pem.ca_certificates)?);
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots.clone()), provider).build()?;
    Ok((
        client.with_root_certificates(roots).with_client_auth_cert(chain.clone(), key.clone_key())?,
        server.with_client_cert_verifier(verifier).with_single_cert(chain, key)?,
    ))
}

/// Accepts every certificate whose key the server has. The proof of the cluster key then authenticates the session.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
