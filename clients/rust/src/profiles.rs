//! Reads and changes profiles over HTTP.

use crate::{Answer, Client};
use rollcall_presence::limits::QUERY_MAX_IDS;
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// A user's profile, as one viewer sees it. It is empty if the user is not visible to that viewer.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Profile {
    /// The user's id.
    pub user: String,
    /// The display name.
    pub name: Option<String>,
    /// Application-defined data, such as the URL of a picture.
    pub meta: Map<String, Value>,
}

impl Client {
    /// The profiles of `users`, in their order.
    pub fn profiles(&self, users: &[&str]) -> Answer<'static, Vec<Profile>> {
        #[derive(Deserialize)]
        struct Response {
            profiles: Vec<Profile>,
        }
        let requests: Vec<_> = users
            .chunks(QUERY_MAX_IDS)
            .map(|users| self.post("/v1/profiles/query", &json!({"users": users})))
            .collect();
        let client = self.clone();
        Box::pin(async move {
            let mut all = Vec::new();
            for response in requests {
                all.extend(client.read::<Response>(&response.await?)?.profiles);
            }
            Ok(all)
        })
    }

    /// Replaces the profile of `user`. `me` refers to the token's user.
    pub fn set_profile(&self, user: &str, name: Option<&str>, meta: &Map<String, Value>) -> Answer<'static, ()> {
        let response = self.put(&format!("/v1/users/{user}/profile"), &json!({"name": name, "meta": meta}));
        Box::pin(async move { response.await.map(drop) })
    }

    /// Deletes the profile of `user`.
    pub fn delete_profile(&self, user: &str) -> Answer<'static, ()> {
        let response = self.delete(&format!("/v1/users/{user}/profile"));
        Box::pin(async move { response.await.map(drop) })
    }
}
