//! Commands retry after the errors of a proxy. A restore whose responses are lost still counts each user once.

use super::round_trip::{back_up, run};
use rollcall_tests::Server;
use serde_json::json;
use tokio::{
    io::{self, AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

/// A proxy that replaces the first response with an error page, after the node has executed the request.
async fn fail_once(listener: TcpListener, node: String, status: u16) -> io::Result<()> {
    let (mut client, mut server) = (listener.accept().await?.0, TcpStream::connect(&node).await?);
    let (mut response, mut request) = server.split();
    tokio::select! {
        _ = io::copy(&mut client, &mut request) => {}
        _ = response.read_u8() => {}
    }
    let page = format!("HTTP/1.1 {status} Error\r\nconnection: close\r\ncontent-length: 6\r\n\r\n<html>");
    client.write_all(page.as_bytes()).await?;
    loop {
        let (mut client, mut server) = (listener.accept().await?.0, TcpStream::connect(&node).await?);
        tokio::spawn(async move { io::copy_bidirectional(&mut client, &mut server).await });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_counts_only_the_users_that_existed_before_as_skipped() {
    let (old, new) = (Server::launch().start(), Server::launch().start());
    for (server, user) in [(&old, "small"), (&old, "existing"), (&new, "existing")] {
        server.client(user, "user").set_status(json!({"status": "dnd"})).await;
    }
    // This user takes several parts.
    for page in 0..5 {
        let add = Vec::from_iter((0..500).map(|number| format!("contact-with-a-long-id-{page}-{number}")));
        let reply = old.service().post("/v1/users/large/contacts", json!({"add": add})).await;
        assert!(reply.status < 300, "{reply:?}");
    }
    let file = back_up(&old, "b").display().to_string();
    for (flags, counts) in
        [(&[][..], "2 users restored and 1 skipped"), (&["--overwrite"], "3 users restored and 0 skipped")]
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let proxy = tokio::spawn(fail_once(listener, new.address.clone(), 503));
        let (code, printed) =
            run(&new.directory, &address, &new.data.join("auth.key"), &[&["restore", &file], flags].concat());
        assert!(code == Some(0) && printed.contains(counts), "{printed}");
        proxy.abort();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_retry_after_the_error_page_of_a_proxy() {
    let server = Server::launch().start();
    let commands =
        ["explain bob alice", "status", "events", "top", "bans", "finalize", "backup b", "restore --complete"];
    for (command, status) in commands.into_iter().zip([429, 502, 503, 504].into_iter().cycle()) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, args) = (listener.local_addr().unwrap().to_string(), Vec::from_iter(command.split(' ')));
        let proxy = tokio::spawn(fail_once(listener, server.address.clone(), status));
        let (code, printed) = run(&server.directory, &address, &server.data.join("auth.key"), &args);
        assert_eq!(code, Some(0), "{command} after {status}: {printed}");
        proxy.abort();
    }
}
