//! The settings of a node's identity and data directory.

use super::section::section;
use crate::constraint::Constraint;
use std::path::PathBuf;

section! {
    /// Node identity and storage.
    Node as "node" {
        /// Node name. Must be unique in the cluster.
        name: String = "n1".into(), Constraint::NodeName,
            "It appears in every session record and in the cluster status";
        /// The node's failure domain, such as an availability zone. The replicas of each partition are spread across zones.
        zone: Option<String> = None, Constraint::OptionalName { example: "eu-west-1a" },
            "With three zones of equal size, the cluster survives the loss of any one zone";
        /// Directory for all persistent state.
        data_dir: PathBuf = "rollcall-data".into(), Constraint::Path,
            "Only one process can use it at a time";
        /// Whether a change of the configuration file reloads it. If `false`, only SIGHUP does. Keys and certificates are always watched.
        watch_config: bool = true, Constraint::Flag,
            "Turn it off if a tool writes the file in several steps";
    }
}
