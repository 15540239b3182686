//! The user of a follower. A follower must not continue as another user, who would inherit its rooms and their states.

use crate::{ClientError, token::claims};
use serde::Deserialize;

/// The token source has returned a token of another user.
#[derive(Debug, thiserror::Error)]
#[error("the token belongs to another user")]
pub(crate) struct UserChanged;

impl From<UserChanged> for ClientError {
    fn from(error: UserChanged) -> Self {
        Self::Token(Box::new(error))
    }
}

#[derive(Clone, Deserialize)]
struct Subject {
    iss: Option<String>,
    sub: String,
}

/// The user that the server has welcomed.
#[derive(Clone)]
pub(crate) struct Identity {
    pub(crate) user: String,
    /// The last token that was sent for this user.
    pub(crate) token: String,
    /// `None` if the server takes the user's id from a claim other than `sub`.
    subject: Option<Subject>,
}

impl Identity {
    pub(crate) fn new(user: String, token: &str) -> Self {
        // The id can have a provider's prefix.
        Self {
            subject: claims::<Subject>(token).filter(|subject| user.ends_with(&subject.sub)),
            user,
            token: token.to_owned(),
        }
    }

    /// Whether the claims show that the token is another user's. If not, only the server's welcome can.
    pub(crate) fn excludes(&self, token: &str) -> bool {
        let both = self.subject.as_ref().zip(claims::<Subject>(token));
        both.is_some_and(|(own, other)| own.iss == other.iss && own.sub != other.sub)
    }
}
