//! Backups and restores.

use super::NodeService;
use crate::admin::{
    backups::{awaited_restore, confirm::confirm, restore},
    unawaited_restore,
};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use rollcall_api::{
    BackupChunk,
    service::{BackupService, RestoreCounts, ServiceError},
};
use rollcall_presence::RequestKey;

#[async_trait]
impl BackupService for NodeService {
    async fn backup(&self) -> Result<BoxStream<'static, BackupChunk>, ServiceError> {
        self.node.admission.admit_request()?;
        awaited_restore::admit_backup(&self.node)?;
        self.backups.begin(&self.node, self.view.cluster_id())
    }

    async fn confirm_backup(&self) -> Result<(), ServiceError> {
        self.node.admission.admit_request()?;
        awaited_restore::admit_backup(&self.node)?;
        confirm(&self.node).await
    }

    async fn restore(
        &self,
        items: Bytes,
        overwrite: bool,
        key: Option<RequestKey>,
    ) -> Result<RestoreCounts, ServiceError> {
        self.node.admission.admit_request()?;
        restore::restore(&self.node, &items, overwrite, key.as_ref()).await
    }

    async fn complete_restore(&self) -> Result<(), ServiceError> {
        self.node.admission.admit_request()?;
        unawaited_restore::dismiss(&self.view.reporter).await?;
        awaited_restore::complete(&self.node, &*self.admin, &self.view.reporter).await
    }
}
