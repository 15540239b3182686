//! A client of Rollcall: who is online, told the moment it changes.
//!
//! [`Client`] sends requests: it sets the status of a user, adds contacts and reads presences. [`Follower`] keeps a connection, and
//! reports each change of the users that it follows. Both need a [`Server`] and a [`TokenSource`]: a token, or a function that fetches one.
//!
//! ```no_run
//! use rollcall_client::{Choice, Client, Event, Follower, Following, Server, Setting};
//!
//! # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
//! let server = Server::at("http://127.0.0.1:7700")?;
//! let client = Client::new(server.clone(), token.clone())?;
//! client.set_status("me", &Setting { text: Some("lunch"), ..Choice::Away.into() }).await?;
//!
//! // Online as long as this runs, and told of all contacts.
//! let mut follower = Follower::start(Following::contacts(server, token).online_on("desktop")).await?;
//! loop {
//!     match follower.recv().await {
//!         Event::Presence(update) => println!("{} is {:?}", update.presence.user, update.presence.status),
//!         Event::Ended(reason) => return Err(reason.into()),
//!         _ => {}
//!     }
//! }
//! # }
//! ```
//!
//! A follower also joins rooms: [`Follower::join`]. [`Everybody`] reports the changes of all users to a backend.
//!
//! [`Socket`] is the connection below a follower, frame by frame, for programs that decide themselves when to connect again.
//!
//! The calls that wait return boxed futures. So they are compiled once, with this crate, and not in each crate that awaits them.

mod backoff;
pub mod command;
mod everybody;
mod follower;
mod frame;
mod http;
mod http_connection;
mod room_reads;
mod rooms;
mod server;
mod socket;
mod token;

pub use backoff::{Backoff, fraction};
pub use command::{Choice, Setting};
pub use everybody::{Everybody, EverybodyEvent};
pub use follower::{Ending, Event, Follower, Following, PresenceUpdate};
pub use frame::{Frame, Presence, Status, UnreadableFrame};
pub use http::{Client, ClientError};
pub use http_connection::HttpConnection;
pub use room_reads::{MemberPage, RoomPage, RoomTotal};
pub use rooms::{Member, Room, RoomChange};
pub use server::{Authorities, Server, ServerError};
pub use socket::{Socket, SocketError, SocketEvent, SocketOptions, Text, Welcome};
pub use token::{TokenError, TokenSource};

/// What a call of this crate returns: the answer, once it is awaited.
pub type Answer<'a, T, E = ClientError> = futures::future::BoxFuture<'a, Result<T, E>>;
