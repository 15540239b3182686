//! The accepted cluster keys, and the proofs that a node has one. There are several keys during a rotation, or if a key's file can be read
//! in two ways.
//!
//! A proof is an HMAC-SHA-256 of a secret that both ends export from their TLS session. It is worthless in any other session, so it can be
//! neither replayed nor passed on by a relay that terminates TLS.

use hmac::{Hmac, KeyInit, Mac};
use parking_lot::RwLock;
use sha2::{Digest, Sha256};
use std::sync::Arc;

/// The secret of one TLS session.
pub(crate) struct SessionBinding(pub(crate) [u8; 32]);

pub(crate) type Proof = [u8; 32];

/// The side that authenticates. A proof of one side is invalid for the other, so it cannot be sent back as a response.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Prover {
    Dialer = 1,
    Acceptor = 2,
}

/// A cluster key, hashed to one HMAC block.
pub(crate) struct ClusterKey([u8; 64]);

impl ClusterKey {
    #[must_use]
    pub(crate) fn new(bytes: &[u8]) -> Self {
        let mut block = [0; 64];
        block[..32].copy_from_slice(&Sha256::digest(bytes));
        Self(block)
    }

    fn mac(&self, prover: Prover, session: &SessionBinding) -> Hmac<Sha256> {
        Hmac::<Sha256>::new(&self.0.into()).chain_update([prover as u8]).chain_update(session.0)
    }

    /// Proof that `prover` has this key.
    #[must_use]
    pub(crate) fn proof(&self, prover: Prover, session: &SessionBinding) -> Proof {
        self.mac(prover, session).finalize().into_bytes().into()
    }

    /// Whether `proof` shows that `prover` has this key. The check runs in constant time.
    #[must_use]
    pub(crate) fn verify(&self, prover: Prover, session: &SessionBinding, proof: &Proof) -> bool {
        self.mac(prover, session).verify_slice(proof).is_ok()
    }
}

/// The accepted cluster keys, at least one.
pub(crate) struct ClusterKeys(RwLock<Arc<[ClusterKey]>>);

impl ClusterKeys {
    #[must_use]
    pub(crate) fn new(keys: &[Vec<u8>]) -> Self {
        Self(RwLock::new(Self::of(keys)))
    }

    fn of(keys: &[Vec<u8>]) -> Arc<[ClusterKey]> {
        keys.iter().map(|key| ClusterKey::new(key)).collect()
    }

    /// Replaces all accepted keys. Open links stay open.
    pub(crate) fn replace(&self, keys: &[Vec<u8>]) {
        *self.0.write() = Self::of(keys);
    }

    pub(crate) fn all(&self) -> Arc<[ClusterKey]> {
        Arc::clone(&self.0.read())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_is_valid_for_only_one_key_one_side_and_one_session() {
        let (key, session) = (ClusterKey::new(b"secret"), SessionBinding([1; 32]));
        let proof = key.proof(Prover::Dialer, &session);
        assert_eq!(proof[..4], [122, 45, 95, 111]);
        assert!(key.verify(Prover::Dialer, &session, &proof));
        assert!(!key.verify(Prover::Acceptor, &session, &proof));
        assert!(!ClusterKey::new(b"Secret").verify(Prover::Dialer, &session, &proof));
        assert!(!key.verify(Prover::Dialer, &SessionBinding([2; 32]), &proof));
    }
}
