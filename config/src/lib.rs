//! The settings of a node. Each is declared once, with its type, default, bound and reason.
//!
//! Options of the program win over environment variables (`ROLLCALL_PRESENCE__GRACE_MS=15000`), these over the TOML
//! file, and the file over the defaults.

pub mod compared;
mod injected;
mod lenient_values;
pub mod load;
mod nearest;
pub mod reference;
pub mod saved_text;
pub mod settings;
pub mod table;
pub mod validate;

pub use load::{CLIENT_VARIABLES, Effective, LoadError, Loaded, Origin, Override, load, load_auth, log_format};
pub use settings::{
    Algorithm, Auth, AuthKey, Cluster, Http, Limits, Log, LogFormat, Node, Peer, Presence, Scope, Settings, Webhook,
};
pub use validate::{InvalidSetting, InvalidSettings};
