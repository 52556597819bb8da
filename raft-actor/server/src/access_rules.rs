//! The credentials that a node knows, and who holds the one in a request.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raft_actor::internal::local_secret::{LocalRights, LocalSecret, is_same_token, new_token};
use raft_actor::web::Metrics;

use crate::access::{AccessError, AccessList, CredentialHolder, ReloadableAccessList, Role};
use crate::http::request_errors::InvalidRequest;
use crate::https::CertificateNames;
use crate::options::AccessOptions;

/// The credentials that the nodes of this process accept on HTTP.
#[derive(Debug, Default)]
pub(crate) struct AccessRules {
    /// The file of `--tokens`. With it, the application's routes need a credential too.
    pub(crate) tokens: Option<Arc<ReloadableAccessList>>,
    /// The user's own secret, unless an option says who may operate the node.
    pub(crate) local: Option<LocalSecret>,
    /// The token in the link that `dev` prints. It is worthless once the process has ended.
    pub(crate) page_token: Option<String>,
    /// The cluster for which the role in a certificate must hold.
    pub(crate) cluster: String,
    pub(crate) is_insecure: bool,
    /// The number of requests that only `--insecure` has let pass.
    pub(crate) insecure_requests: AtomicU64,
}

impl AccessRules {
    /// Reads the file of tokens, or else the local secret if the options need that.
    pub(crate) fn load(options: &AccessOptions, cluster: &str, has_secret: bool) -> Result<Self, AccessError> {
        let tokens = options.tokens.as_deref().map(ReloadableAccessList::open).transpose()?.map(Arc::new);
        let needs_local = tokens.is_none() && !has_secret && !options.is_insecure;
        let local = needs_local.then(LocalSecret::open).transpose();
        let local = local.map_err(|error| AccessError::LocalSecret { reason: error.to_string() })?;
        Ok(Self { tokens, local, cluster: cluster.to_owned(), is_insecure: options.is_insecure, ..Self::default() })
    }

    /// Adds a token for the page, if that would otherwise need the local secret.
    pub(crate) fn with_page_token(self) -> Self {
        Self { page_token: self.local.is_some().then(new_token), ..self }
    }

    pub(crate) fn is_page_token(&self, token: Option<&str>) -> bool {
        token.zip(self.page_token.as_deref()).is_some_and(|(sent, known)| is_same_token(sent, known))
    }

    /// Returns the sender of a request, if it has the role that the request needs. A token counts before a certificate.
    pub(crate) fn holder_with_role(
        &self,
        token: Option<&str>,
        certificate: Option<&CertificateNames>,
        needed: Role,
    ) -> Result<CredentialHolder, InvalidRequest> {
        let holder = match (token, certificate) {
            (Some(token), _) => self.holder_of_token(token)?,
            (None, Some(certificate)) => self.holder_of_certificate(certificate)?,
            (None, None) => return Err(InvalidRequest::NoToken { advice: self.advice() }),
        };
        if !holder.role.allows(needed) {
            return Err(InvalidRequest::RoleTooLow { name: holder.name, has: holder.role, needed });
        }
        Ok(holder)
    }

    fn holder_of_token(&self, token: &str) -> Result<CredentialHolder, InvalidRequest> {
        let holder = |name: &str, role| Some(CredentialHolder { name: name.to_owned(), role });
        let found = match &self.local {
            None => self.list().and_then(|list| list.holder_of_token(token).cloned()),
            Some(_) if self.is_page_token(Some(token)) => holder("the page", Role::Read),
            Some(local) => match local.rights_of(token) {
                Ok(Some(LocalRights::Administer)) => holder("the node's user", Role::Administer),
                Ok(Some(LocalRights::Read)) => holder("the holder of read.token", Role::Read),
                Ok(None) => None,
                Err(error) => return Err(InvalidRequest::UnknownToken { advice: error.to_string() }),
            },
        };
        found.ok_or_else(|| InvalidRequest::UnknownToken { advice: self.advice() })
    }

    /// A certificate may name a role, and the file of tokens may give it one. If both do, both limit it.
    fn holder_of_certificate(&self, certificate: &CertificateNames) -> Result<CredentialHolder, InvalidRequest> {
        let CertificateNames(names) = certificate;
        let listed = self.list().and_then(|list| list.holder_of_certificate(names).cloned());
        match (listed, certificate.role(&self.cluster)) {
            (Some(listed), Some(own)) => Ok(CredentialHolder { role: listed.role.limited_to(own), ..listed }),
            (Some(listed), None) => Ok(listed),
            (None, Some(role)) => Ok(CredentialHolder { name: names.join(", "), role }),
            (None, None) => Err(InvalidRequest::UnknownCertificate { names: names.join(", ") }),
        }
    }

    fn list(&self) -> Option<Arc<AccessList>> {
        self.tokens.as_deref().map(ReloadableAccessList::list)
    }

    /// Returns the sentence that tells a client which credential this node takes.
    fn advice(&self) -> String {
        match (&self.local, &self.tokens) {
            (Some(local), _) => local.advice(),
            (None, Some(_)) => {
                "Send a token of the node's --tokens in the header Authorization: Bearer TOKEN".to_owned()
            }
            (None, None) => {
                "Give raftctl the cluster's secret with --secret FILE. Other clients connect with TLS, and show a \
                             certificate of raftctl cert client --role"
                    .to_owned()
            }
        }
    }

    pub(crate) fn count_insecure_request(&self) {
        self.insecure_requests.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn add_metrics(&self, metrics: &mut Metrics) {
        let help = "Requests that this node would have refused without --insecure.";
        metrics.counter("raft_insecure_requests_total", help, self.insecure_requests.load(Ordering::Relaxed));
    }
}
