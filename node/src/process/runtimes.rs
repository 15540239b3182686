//! The two Tokio runtimes of a node: one for client connections, and one for Raft, the peer links, the homes and the socket writers.
//!
//! A runtime has no priorities, and clients can make any number of its tasks runnable. The kernel schedules the threads of the two
//! separately, so a heartbeat never queues behind sockets. See docs/decisions/0047-client-threads.md.

use crate::base::limits::{BLOCKING_THREADS_WITH_DATA_LIMIT, CLIENT_BLOCKING_THREADS_WITH_DATA_LIMIT, IDLE_THREAD_MS};
use rustix::process::{Resource, getrlimit};
use std::{io, time::Duration};
use tokio::runtime::{Builder, Handle, Runtime};

pub(super) struct Runtimes {
    cluster: Runtime,
    clients: Runtime,
}

impl Runtimes {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self {
            cluster: builder("rollcall-core", BLOCKING_THREADS_WITH_DATA_LIMIT).build()?,
            clients: builder("rollcall-client", CLIENT_BLOCKING_THREADS_WITH_DATA_LIMIT).build()?,
        })
    }

    /// Runs `node` in the cluster's runtime, and passes it the one for clients.
    pub(super) fn run<F: Future>(self, node: impl FnOnce(Handle) -> F) -> F::Output {
        let outcome = self.cluster.block_on(node(self.clients.handle().clone()));
        // These do not wait for blocking tasks, such as a slow name lookup.
        self.clients.shutdown_background();
        self.cluster.shutdown_background();
        outcome
    }
}

fn builder(name: &str, blocking_threads_with_data_limit: usize) -> Builder {
    let mut runtime = Builder::new_multi_thread();
    runtime.enable_all().thread_name(name).thread_keep_alive(Duration::from_millis(IDLE_THREAD_MS));
    if getrlimit(Resource::Data).current.is_some() {
        runtime.max_blocking_threads(blocking_threads_with_data_limit);
    }
    runtime
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::{reload::SettingsSource, serve::start_from};
    use rollcall_api::service::{PresenceService as _, ServiceError};
    use rollcall_cluster::Environment;
    use rollcall_config::Settings;
    use rollcall_presence::{Intent, ManualStatus, Meta, UserId};
    use std::sync::{Arc, Barrier, mpsc};
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpStream,
        time::timeout,
    };

    const DEADLINE: Duration = Duration::from_secs(60);

    #[test]
    fn writes_are_committed_while_no_thread_can_serve_a_client() {
        let (folder, mut settings) = (tempfile::tempdir().unwrap(), Settings::default());
        (settings.node.data_dir, settings.cluster.partitions) = (folder.path().join("data"), 1);
        (settings.http.listen, settings.peer.listen) = ("127.0.0.1:0".into(), "127.0.0.1:0".into());
        Runtimes::new().unwrap().run(async |clients| {
            let source = SettingsSource::fixed(settings.clone());
            let node = start_from(settings, source, Environment::default(), clients.clone()).await.unwrap();
            let workers = clients.metrics().num_workers();
            let barrier = Arc::new(Barrier::new(workers + 1));
            for barrier in std::iter::repeat_n(barrier.clone(), workers) {
                clients.spawn(async move { [barrier.wait(), barrier.wait()] });
            }
            barrier.wait();
            let mut client = TcpStream::connect(node.http()).await.unwrap();
            client.write_all(b"GET /healthz HTTP/1.1\r\nHost: node\r\n\r\n").await.unwrap();
            let writes = async {
                for user in (0..20).map(|n| UserId::new(&format!("user{n}")).unwrap()) {
                    let (status, meta) = (ManualStatus::Dnd, Meta::empty());
                    let intent = Intent::PutStatus { status, text: None, meta, expires_in_s: None };
                    node.service().write(&user, intent, None).await?;
                }
                Ok::<_, ServiceError>(())
            };
            let (written, mut status) = (timeout(DEADLINE, writes).await, [0; 12]);
            let early = client.try_read(&mut status);
            barrier.wait();
            written.unwrap().unwrap();
            assert_eq!(early.unwrap_err().kind(), io::ErrorKind::WouldBlock);
            timeout(DEADLINE, client.read_exact(&mut status)).await.unwrap().unwrap();
            assert_eq!(&status, b"HTTP/1.1 200");
            drop(client);
            node.stop().await;
        });
    }

    #[test]
    fn occasional_blocking_work_does_not_keep_the_threads_of_a_burst_alive() {
        const BURST: usize = 32;
        let (stop, stopped) = mpsc::channel();
        let runtime = builder("test", BURST)
            .max_blocking_threads(BURST)
            .on_thread_stop(move || _ = stop.send(()))
            .build()
            .unwrap();
        for barrier in std::iter::repeat_n(Arc::new(Barrier::new(BURST)), BURST) {
            runtime.spawn_blocking(move || barrier.wait());
        }
        let ended = (0..600).filter(|_| {
            runtime.spawn_blocking(|| ());
            stopped.recv_timeout(Duration::from_millis(50)).is_ok()
        });
        assert_eq!(ended.take(BURST / 2).count(), BURST / 2);
    }
}
