//! Guard that holds handlers to the permissions that the API table declares.
//!
//! Handlers authorize requests themselves, because the shape of a denial and its place among other errors differ by API.
//! The guard covers their mistakes:
//!
//! - If a handler skipped a declared check and the client holds no such permission, it gets no response.
//! - In debug builds, a check that is not declared panics, so the table stays complete.

use std::sync::Arc;

use super::context::{Context, Disconnect};
use super::permissions::{Branch, Checks};
use super::response::Running;

/// Guard of one request.
pub(super) struct Guard(Context);

impl Guard {
    /// Selects the first branch that matches. `matches` has, for each branch, whether it serves the request and which of
    /// its requirements apply.
    ///
    /// # Errors
    /// The ACLs are not loaded yet. Clients retry after a disconnect, whereas a denial would be fatal to them.
    pub(super) fn begin(
        context: &mut Context,
        branches: &'static [Branch],
        matches: &[(bool, &[bool])],
    ) -> Result<Self, Disconnect> {
        let selected = branches.iter().zip(matches).find(|(_, (serves, _))| *serves);
        let Some((branch, (_, applies))) = selected else {
            return Err(Disconnect::Malformed(format!(
                "{} declares no permissions for this request",
                context.api
            )));
        };
        if !branch.requirements.is_empty() && !context.can_be_authorized() {
            return Err(Disconnect::Malformed(format!(
                "cannot authorize {} of {} before the ACLs are loaded; if that is a node, add it to super.users",
                context.api,
                context.connection.principal(),
            )));
        }
        context.checks = Some(Arc::new(Checks::new(branch, applies)));
        Ok(Self(context.for_checks()))
    }

    /// Withholds the response if the handler skipped a check that the client would have failed.
    pub(super) fn watch(self, running: Running) -> Running {
        if self.0.checks.as_ref().is_none_or(|checks| checks.unmet(|_, _| false).is_none()) {
            return running;
        }
        Box::pin(async move {
            let response = running.await?;
            let holds = |operation, kind| self.0.may_on_any(operation, kind);
            let missing = self.0.checks.as_ref().and_then(|checks| checks.unmet(holds));
            missing.map_or(Ok(response), |requirement| {
                let (api, principal) = (self.0.api, self.0.connection.principal());
                let reason = format!("{api} was not checked for {requirement}, which {principal} lacks");
                Err(Disconnect::Withheld(reason))
            })
        })
    }
}

/// List of resources in a request.
pub(super) trait Items<T> {
    fn items(&self) -> &[T];
}

impl<T> Items<T> for Vec<T> {
    fn items(&self) -> &[T] {
        self
    }
}

impl<T> Items<T> for Option<Vec<T>> {
    fn items(&self) -> &[T] {
        self.as_deref().unwrap_or_default()
    }
}
