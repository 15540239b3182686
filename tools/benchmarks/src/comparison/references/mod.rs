//! The systems that Rollcall is compared with.

pub(crate) mod centrifugo;
pub(crate) mod etcd;
pub(crate) mod redis;
pub(crate) mod reference;
