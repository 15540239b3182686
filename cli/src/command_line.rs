//! The command line, as section 11 of the contract describes it.
//!
//! Owns the names, defaults and help texts of commands and options. The modules beside it do the work. The commands that need
//! a node's own parts have their options beside them, in the crate `node/`. `rollcall` without a command takes the options of
//! `rollcall serve`.
//!
//! The `///` comments on commands and options are their help texts: `clap` prints them.

use clap::{ArgGroup, Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use rollcall_node::program::{configuration::ConfigOptions, recover::RecoverOptions, serve::ServeOptions};
use rollcall_presence::NodeName;
use std::{path::PathBuf, time::Duration};

/// Who is online, told to their friends the moment it changes.
#[derive(Debug, Parser)]
#[command(name = "rollcall", version, args_conflicts_with_subcommands = true, disable_help_subcommand = true)]
#[command(after_help = "Without a command a node is served, with its data in ./rollcall-data.")]
pub(crate) struct CommandLine {
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    #[command(flatten)]
    pub(crate) serve: ServeOptions,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Serve a node; what `rollcall` does without a command
    Serve(ServeOptions),
    /// Be online in this terminal, and see friends come, change and go
    Connect(ConnectOptions),
    /// Follow users without being online
    Watch(WatchOptions),
    /// Show the cluster as a table
    Status(StatusOptions),
    /// Move all leaderships and clients of a node to others, before it is stopped or removed
    Drain(NodeOptions),
    /// Take a node out of the cluster for good: its replicas are rebuilt on others, then it is forgotten
    Remove(RemoveOptions),
    /// Print a token for a user
    Token(TokenOptions),
    /// Show the effective configuration, and where each value came from
    Config(ConfigOptions),
    /// Play a recorded trace against a server, and check what watchers saw
    Replay(ReplayOptions),
    /// Connect invented people, let them change their status, and measure how soon friends see it
    Bench(BenchOptions),
    /// Run a cluster of several nodes on this machine, to try things out
    Dev(DevOptions),
    /// Restore the quorum after nodes were lost for good, keeping the data of all survivors; asks first
    Repair(RepairOptions),
    /// Force a cluster that lost its quorum for good back to work, from what one node has left; asks first
    Recover(RecoverOptions),
    /// Write all users of a running cluster to a file
    Backup(BackupOptions),
    /// Put the users of a backup back into a running cluster
    Restore(RestoreOptions),
    /// Print what makes a shell complete this program's commands and options
    Completions(CompletionsOptions),
    /// Write the manual pages to a folder
    Manual(ManualOptions),
}

#[derive(Debug, Args)]
#[command(after_help = "For bash: rollcall completions bash > ~/.local/share/bash-completion/completions/rollcall")]
pub(crate) struct CompletionsOptions {
    /// The shell
    pub(crate) shell: Shell,
}

#[derive(Debug, Args)]
pub(crate) struct ManualOptions {
    /// Where to write them; made if it is not there
    pub(crate) folder: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct DevOptions {
    /// How many nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(crate) nodes: u16,
    /// Port of the first node for clients; the next one is for other nodes, and each further node starts 10 higher. 0 takes free ones
    #[arg(long, default_value_t = 7_700)]
    pub(crate) port: u16,
    /// A directory for each node, and the keys; kept between runs
    #[arg(long, value_name = "DIR", default_value = "rollcall-dev")]
    pub(crate) data_dir: PathBuf,
}

/// How a client command reaches a server.
#[derive(Debug, Args)]
pub(crate) struct ClientOptions {
    /// The server
    #[arg(long, env = "ROLLCALL_URL", default_value = "http://127.0.0.1:7700")]
    pub(crate) url: String,
    /// The authorities to believe, PEM, instead of the system's, where the server is spoken to by https
    #[arg(long, env = "ROLLCALL_CA_FILE", value_name = "FILE")]
    pub(crate) ca_file: Option<PathBuf>,
    /// A token to use as it is, instead of minting one
    #[arg(long, env = "ROLLCALL_TOKEN", hide_env_values = true, value_name = "JWT")]
    pub(crate) token: Option<String>,
    #[command(flatten)]
    pub(crate) signing: SigningOptions,
}

/// Which keys and settings tokens are minted with.
#[derive(Debug, Default, Args)]
pub(crate) struct SigningOptions {
    /// The key to mint tokens with [default: ./rollcall-data/auth.key]
    #[arg(long, value_name = "FILE")]
    pub(crate) auth_key: Option<PathBuf>,
    /// The settings of the node, in TOML, where it has keys, an issuer or an audience of its own
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_help = "On standard input: online, away, dnd TEXT, invisible, join ROOM, typing, leave ROOM, quit. \
    End of input ends it on a terminal; in a pipe it stays online until it is interrupted.\n\nExamples:\n  rollcall connect alice bob\n  echo \"dnd in a call\" | rollcall connect alice")]
pub(crate) struct ConnectOptions {
    /// The user that is online here
    pub(crate) user: String,
    /// Users that become contacts of USER, and USER theirs
    pub(crate) friend: Vec<String>,
    /// The device that friends see
    #[arg(long, default_value = "terminal")]
    pub(crate) device: String,
    /// Nodes of the cluster, instead of --url: if one is lost, the next one is taken
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub(crate) nodes: Vec<String>,
    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("watched").args(["user", "room", "all"]).required(true).multiple(true))]
#[command(
    after_help = "With --all --json, {\"reset\":true} means: every user that is not listed after it is offline.\n\nExamples:\n  rollcall watch alice bob\n  rollcall watch --room chat-42 --json\n  rollcall watch --all"
)]
pub(crate) struct WatchOptions {
    /// The users to follow
    pub(crate) user: Vec<String>,
    /// A room to look into, without being in it; can be given several times
    #[arg(long, value_name = "ROOM")]
    pub(crate) room: Vec<String>,
    /// Follow everybody
    #[arg(long, conflicts_with_all = ["user", "room"])]
    pub(crate) all: bool,
    /// Print one presence, or one change of a room, a line, in JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Debug, Args)]
#[command(
    after_help = "healthy: all users are served, and nothing is missing. degraded: all users are served, but a node or a \
    replica is missing. down: some users cannot be served. no spare: healthy, but the loss of one node would stop somebody.\n\nExamples:\n  rollcall status --watch\n  rollcall status --wait 5m && echo whole again"
)]
pub(crate) struct StatusOptions {
    /// Print the server's answer in JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Repeat every two seconds
    #[arg(long)]
    pub(crate) watch: bool,
    /// Exit with 0 if the cluster is healthy, 3 if it is degraded, 4 if it is down, and 1 if nobody answers
    #[arg(long)]
    pub(crate) check: bool,
    /// Wait until the cluster is healthy, for this long at most: 30s, 5m; then exit as with --check
    #[arg(long, value_name = "TIME", value_parser = duration, conflicts_with = "watch")]
    pub(crate) wait: Option<Duration>,
    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  rollcall drain n3 && rollcall remove n3")]
pub(crate) struct NodeOptions {
    /// Its name, as `rollcall status` shows it
    #[arg(value_parser = node_name)]
    pub(crate) node: NodeName,
    /// Do not wait until it is done
    #[arg(long)]
    pub(crate) no_wait: bool,
    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Run it against any survivor while all survivors are running. It prints what may be lost and asks before it changes \
    anything. It is safe to run again after an interruption.\n\nExamples:\n  rollcall repair --lost n4,n5"
)]
pub(crate) struct RepairOptions {
    /// The nodes that are lost for good, separated by commas. They can never rejoin with their data
    #[arg(long, required = true, value_name = "NODES", value_delimiter = ',', value_parser = node_name)]
    pub(crate) lost: Vec<NodeName>,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveOptions {
    #[command(flatten)]
    pub(crate) node: NodeOptions,
    /// Also while another node is not reached: users may be left with one copy, or none
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
#[command(
    after_help = "The file holds personal data and is readable by its owner alone. It has its name once it is whole.\n\nExamples:\n  rollcall backup users.backup"
)]
pub(crate) struct BackupOptions {
    /// The file to write
    pub(crate) file: PathBuf,
    /// Replace the file if it is there
    #[arg(long)]
    pub(crate) overwrite: bool,
    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Debug, Args)]
#[command(
    after_help = "The whole file is checked before anything is sent. Users that the cluster knows are left alone; \
    doing it again is safe. Any number of nodes and partitions will do.\n\nExamples:\n  rollcall restore users.backup"
)]
pub(crate) struct RestoreOptions {
    /// The file to read
    pub(crate) file: PathBuf,
    /// Replace what the cluster has of the users in the file
    #[arg(long)]
    pub(crate) overwrite: bool,
    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  rollcall token alice --ttl 1d --rooms chat-42,match-*\n  curl -H \"Authorization: Bearer $(rollcall token alice)\" http://127.0.0.1:7700/v1/users/me/presence"
)]
pub(crate) struct TokenOptions {
    /// Whose token (`sub`)
    pub(crate) user: String,
    /// What it may do: user, service, admin; several with spaces between
    #[arg(long, default_value = "user")]
    pub(crate) scope: String,
    /// How long it is good for: 90s, 15m, 1h, 7d
    #[arg(long, default_value = "1h", value_parser = duration)]
    pub(crate) ttl: Duration,
    /// The rooms that the user may join: chat-42, or match-* for all that begin so; several with commas between
    #[arg(long, value_name = "ROOM", value_delimiter = ',')]
    pub(crate) rooms: Vec<String>,
    #[command(flatten)]
    pub(crate) signing: SigningOptions,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  rollcall replay messages.csv --speed 60\n  rollcall replay --synthetic 1000 --fast"
)]
#[command(group = ArgGroup::new("input").args(["file", "synthetic"]).required(true))]
#[command(group = ArgGroup::new("pace").args(["lockstep", "fast", "speed"]))]
pub(crate) struct ReplayOptions {
    /// Messages, one a line: source, target and seconds, with tabs, spaces, commas or semicolons between; `#` starts a comment
    pub(crate) file: Option<PathBuf>,
    /// Instead of a file: this many invented people, all online at once at midday
    #[arg(long, value_name = "USERS")]
    pub(crate) synthetic: Option<u32>,
    /// What the invented people are drawn from
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// Write the invented people's messages to a file, and play nothing
    #[arg(long, value_name = "FILE", conflicts_with_all = ["file", "pace"])]
    pub(crate) write: Option<PathBuf>,
    /// Each transition waits until every connected friend has seen the last one (default)
    #[arg(long)]
    pub(crate) lockstep: bool,
    /// As fast as the server takes it
    #[arg(long)]
    pub(crate) fast: bool,
    /// This many times faster than it was recorded
    #[arg(long, value_name = "N", value_parser = speed)]
    pub(crate) speed: Option<f64>,
    /// Nodes may be killed and restarted meanwhile: connections are taken up again, steps without an answer are repeated,
    /// and the histories at the end tell what was done. Needs --fast or --speed
    #[arg(long, requires = "pace", conflicts_with = "lockstep")]
    pub(crate) through_faults: bool,
    /// How long after a fault everything may take to be equal again: 30s, 2m
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration, requires = "through_faults")]
    pub(crate) convergence_max: Duration,
    /// What user ids start with; a new one every run unless given
    #[arg(long)]
    pub(crate) prefix: Option<String>,
    /// Nodes to spread connections over, instead of --url
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub(crate) nodes: Vec<String>,
    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

/// What `bench` does to a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum BenchLoad {
    /// People change their status, and friends are told
    Friends,
    /// People connect, and nothing else
    Connects,
    /// Each HTTP connection changes a user's status, one request after the other
    Writes,
    /// Each HTTP connection reads a presence, one request after the other
    Reads,
}

#[derive(Debug, Args)]
#[command(
    after_help = "The people are deleted at the end; node and load on one machine share its cores.\n\nExamples:\n  rollcall bench --users 5000 --changes-per-s 500\n  rollcall bench --load writes --connections 256"
)]
pub(crate) struct BenchOptions {
    /// What the people do
    #[arg(long, value_enum, default_value = "friends")]
    pub(crate) load: BenchLoad,
    /// How many people, each with a socket
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(3..=1_000_000))]
    pub(crate) users: u32,
    /// Friends of each, half of them on each side of a ring; an even number below --users
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(2..=5_000))]
    pub(crate) friends: u32,
    /// Who is whose friend, instead of a ring: two names on each line, such as the graphs of snap.stanford.edu
    #[arg(long, value_name = "FILE", conflicts_with_all = ["users", "friends"])]
    pub(crate) graph: Option<PathBuf>,
    /// One person with this many friends, who alone changes, instead of a ring
    #[arg(long, value_name = "N", conflicts_with_all = ["users", "friends", "graph"], value_parser = clap::value_parser!(u32).range(2..=5_000))]
    pub(crate) watchers: Option<u32>,
    /// Changes or reads a second, over all; 0 is as many as are answered [default: 200, with writes and reads 0]
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=1_000_000))]
    pub(crate) changes_per_s: Option<u32>,
    /// Changes under way at once at most
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) in_flight: u32,
    /// With writes and reads: HTTP connections, each with a user and one request under way
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) connections: u32,
    /// How long: 10s, 2m
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    pub(crate) duration: Duration,
    /// What user ids start with; a new one every run unless given
    #[arg(long)]
    pub(crate) prefix: Option<String>,
    /// Nodes to spread connections over; requests go to --url
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub(crate) nodes: Vec<String>,
    /// Print the figures as one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

fn node_name(text: &str) -> Result<NodeName, String> {
    NodeName::new(text).map_err(|error| error.to_string())
}

/// Parses `90s`, `15m`, `1h`, `7d`, or plain seconds.
fn duration(text: &str) -> Result<Duration, String> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let factor = match &text[digits.len()..] {
        "" | "s" => 1,
        "m" => 60,
        "h" => 3_600,
        "d" => 86_400,
        unit => return Err(format!("{unit:?} is not a unit of time: use s, m, h or d")),
    };
    let count: u64 = digits.parse().map_err(|_| format!("{digits:?} is not a whole number"))?;
    match count.checked_mul(factor) {
        Some(0) => Err("must be longer than nothing".into()),
        // More than a century is a mistake. The bound also keeps every later sum within 64 bits.
        Some(seconds) if seconds <= 3_153_600_000 => Ok(Duration::from_secs(seconds)),
        _ => Err("must be at most 100 years".into()),
    }
}

fn speed(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(times) if times.is_finite() && times > 0.0 => Ok(times),
        _ => Err("must be a number above zero".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_well_formed() {
        CommandLine::command().debug_assert();
    }

    #[test]
    fn rollcall_alone_takes_the_options_of_serve() {
        let line = CommandLine::try_parse_from(["rollcall", "--http", "127.0.0.1:1", "--join", "a:1,b:2"]).unwrap();
        assert!(line.command.is_none());
        assert_eq!(line.serve.http.as_deref(), Some("127.0.0.1:1"));
        assert_eq!(line.serve.join, ["a:1", "b:2"]);
    }

    #[test]
    fn somebody_or_something_is_watched() {
        for good in [&["bob"][..], &["--room", "a", "--room", "b"], &["bob", "--room", "a"], &["--all", "--json"]] {
            assert!(CommandLine::try_parse_from(["rollcall", "watch"].iter().chain(good)).is_ok(), "{good:?}");
        }
        for bad in [&[][..], &["--json"], &["--all", "bob"], &["--all", "--room", "a"]] {
            assert!(CommandLine::try_parse_from(["rollcall", "watch"].iter().chain(bad)).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_replay_has_one_input_and_one_pace() {
        for bad in [
            &["rollcall", "replay"][..],
            &["rollcall", "replay", "f", "--synthetic", "5"],
            &["rollcall", "replay", "f", "--fast", "--lockstep"],
            &["rollcall", "replay", "f", "--speed", "0"],
            &["rollcall", "replay", "f", "--write", "g"],
            &["rollcall", "replay", "f", "--through-faults"],
            &["rollcall", "replay", "f", "--through-faults", "--lockstep"],
            &["rollcall", "replay", "f", "--fast", "--convergence-max", "5s"],
        ] {
            assert!(CommandLine::try_parse_from(bad).is_err(), "{bad:?}");
        }
        for good in [&["--fast"][..], &["--fast", "--through-faults"], &["--speed", "9", "--through-faults"]] {
            let line = ["rollcall", "replay", "--synthetic", "5"].iter().chain(good);
            assert!(CommandLine::try_parse_from(line).is_ok(), "{good:?}");
        }
    }

    #[test]
    fn durations_have_units() {
        assert_eq!(duration("90"), Ok(Duration::from_secs(90)));
        assert_eq!(duration("2h"), Ok(Duration::from_secs(7_200)));
        assert_eq!(duration("7d"), Ok(Duration::from_secs(604_800)));
        for bad in ["", "h", "1y", "-1s", "0s", "99999999999999999999d", "4000000000d"] {
            assert!(duration(bad).is_err(), "{bad}");
        }
    }
}
