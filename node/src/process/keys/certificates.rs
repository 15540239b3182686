//! Loads the certificates for clients and peers, and tracks when those in use expire.
//!
//! Loading accepts an expired or untrusted certificate, because the caller decides: a node starts with one, but a reload never puts
//! one in place of another.

use super::{
    certificate_validity::{CertificateKind, Validity},
    secret_files::certificate_files,
};
use parking_lot::Mutex;
use rollcall_api::{
    CertificateFiles, Certificates, CertificatesError, certificates_in, read_pem,
    warnings::{WarningCode, Warnings},
};
use rollcall_cluster::TlsPem;
use rollcall_config::Settings;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

/// The system time, Unix seconds. TLS handshakes use this clock, not the cluster's.
pub(crate) fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Certificates that are ready for use, and the validity of each of their files.
pub(crate) struct Loaded<T> {
    pub(crate) tls: T,
    pub(crate) validity: Vec<Validity>,
}

/// The certificate for clients, if the settings name one.
///
/// # Errors
/// [`CertificatesError`], which names the setting and the file.
pub(crate) fn load_http(settings: &Settings) -> Result<Option<Loaded<Certificates>>, CertificatesError> {
    let Some(files) = certificate_files(settings) else { return Ok(None) };
    let tls = Certificates::load(&files)?;
    let validity = vec![Validity::of_chain(CertificateKind::Http, &files.certificate, &tls.chain())];
    Ok(Some(Loaded { tls, validity }))
}

/// The certificates for the links between nodes. The settings have either all three files or none.
///
/// # Errors
/// [`CertificatesError`], which names the setting and the file.
pub(crate) fn load_peer(settings: &Settings) -> Result<Option<Loaded<TlsPem>>, CertificatesError> {
    const SETTINGS: [&str; 3] = ["peer.certificate", "peer.private_key", "peer.authorities"];
    let peer = &settings.peer;
    let (Some(certificate), Some(private_key), Some(authorities)) =
        (&peer.certificate, &peer.private_key, &peer.authorities)
    else {
        return Ok(None);
    };
    let (certificate, private_key) = (certificate.clone(), private_key.clone());
    let files = CertificateFiles { settings: [SETTINGS[0], SETTINGS[1]], certificate, private_key };
    let (chain, trusted) = (Certificates::load(&files)?.chain(), certificates_in(SETTINGS[2], authorities)?);
    let own =
        Validity::of_chain(CertificateKind::Peer, &files.certificate, &chain).verified(&chain, authorities, &trusted);
    let issuer = own.of_issuer(authorities, &trusted, now_s());
    let tls = TlsPem {
        certificate: read_pem(SETTINGS[0], &files.certificate)?,
        private_key: read_pem(SETTINGS[1], &files.private_key)?,
        ca_certificates: read_pem(SETTINGS[2], authorities)?,
    };
    Ok(Some(Loaded { tls, validity: vec![own, issuer] }))
}

/// The validity of the certificates that a node uses. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct CertificatesInUse(Arc<Mutex<BTreeMap<CertificateKind, Validity>>>);

impl CertificatesInUse {
    /// Records the certificates that a node starts with, and logs those that are not valid. A node that cannot join because of them
    /// never gets as far as raising warnings.
    pub(crate) fn start_with<T>(&self, Loaded { tls, validity }: Loaded<T>) -> T {
        for outside in validity.iter().filter_map(|validity| validity.check(now_s()).err()) {
            tracing::warn!("starting with an invalid certificate, so TLS handshakes may fail: {outside}");
        }
        self.record(validity);
        tls
    }

    /// Records certificates that replace those of the same kind.
    pub(crate) fn record(&self, validity: Vec<Validity>) {
        self.0.lock().extend(validity.into_iter().map(|validity| (validity.kind, validity)));
    }

    /// Raises the warnings that are due now, and clears the others.
    pub(crate) fn update_warnings(&self, warnings: &Warnings) {
        for (kind, validity) in self.0.lock().iter() {
            let due = validity.warning(now_s());
            for code in [WarningCode::CertificateExpiring, WarningCode::CertificateExpired] {
                match &due {
                    Some((due, detail)) if *due == code => warnings.raise(code, kind.setting(), detail.as_str()),
                    _ => warnings.clear(code, kind.setting()),
                }
            }
        }
    }

    /// When each kind of certificate expires, Unix seconds, by its metric label.
    pub(crate) fn expiry_s(&self) -> BTreeMap<&'static str, u64> {
        self.0.lock().iter().filter_map(|(kind, validity)| Some((kind.label(), validity.expiry_s()?))).collect()
    }
}
