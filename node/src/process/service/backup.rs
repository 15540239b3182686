//! Backups and restores.

use super::NodeService;
use crate::admin::{
    backups::{awaited_restore, confirm::confirm, restore},
    unawaited_restore,
};
use bytes::Bytes;
use futures::stream::BoxStream;
use rollcall_api::{
    BackupChunk,
    service::{BackupService, RestoreCounts, RestoreOptions, ServiceFuture},
};
use rollcall_presence::RequestKey;

impl BackupService for NodeService {
    fn backup(&self) -> ServiceFuture<'_, BoxStream<'static, BackupChunk>> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            awaited_restore::admit_backup(&self.node)?;
            self.backups.begin(&self.node, self.view.cluster_id())
        })
    }

    fn confirm_backup(&self) -> ServiceFuture<'_, ()> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            awaited_restore::admit_backup(&self.node)?;
            confirm(&self.node).await
        })
    }

    fn restore(
        &self,
        items: Bytes,
        options: RestoreOptions,
        key: Option<RequestKey>,
    ) -> ServiceFuture<'_, RestoreCounts> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            restore::restore(&self.node, &items, options, key.as_ref()).await
        })
    }

    fn complete_restore(&self) -> ServiceFuture<'_, ()> {
        Box::pin(async move {
            self.node.admission.admit_request()?;
            unawaited_restore::dismiss(&self.view.reporter).await?;
            awaited_restore::complete(&self.node, &*self.admin, &self.view.reporter).await
        })
    }
}
