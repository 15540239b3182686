//! The floor of all requests: a server with the same HTTP stack, which answers everything alike and looks at nothing.

use axum::{Router, http::header::CONTENT_TYPE};
use tokio::{net::TcpListener, task::JoinHandle};

/// What `rollcall bench` wants to read when it opens a session.
const ANSWER: &str = r#"{"session":"none"}"#;

pub(crate) struct EmptyRoute {
    pub(crate) url: String,
    serving: JoinHandle<()>,
}

impl EmptyRoute {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("its address"));
        let router = Router::new().fallback(|| async { ([(CONTENT_TYPE, "application/json")], ANSWER) });
        let serving = tokio::spawn(async move { axum::serve(listener, router).await.expect("a server") });
        Self { url, serving }
    }
}

impl Drop for EmptyRoute {
    fn drop(&mut self) {
        self.serving.abort();
    }
}
