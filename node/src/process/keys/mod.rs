//! The keys, certificates and secret files of a node.

pub(crate) mod certificate_validity;
pub(crate) mod certificates;
pub mod cluster_key;
pub mod key_file;
pub(crate) mod retirement;
pub(crate) mod secret_files;
