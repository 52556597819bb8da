//! `POST /raft/check-address`.

use actix_web::{HttpRequest, HttpResponse, web};

use super::bad_request::BadRequest;
use super::bodies::{AddressAnswer, AddressRequest};
use super::{TIMEOUT_MS_DEFAULT, Target, read_json, request_timeout};
use crate::transport::AddressOwner;

/// Maximum size of the body.
const BODY_BYTES_MAX: usize = 1024;

/// `POST /raft/check-address` `{"id":4,"address":"db-4:7101"}`: 400 if this node finds something else than that node there.
pub(super) async fn check_address(
    http: HttpRequest,
    target: Target,
    body: web::Payload,
) -> actix_web::Result<HttpResponse> {
    let admin = target.first_group()?;
    let timeout = request_timeout(&http, TIMEOUT_MS_DEFAULT)?;
    let bad = |detail: String| BadRequest::Address { detail };
    let AddressRequest { id, address } = read_json(body, BODY_BYTES_MAX, timeout, bad).await?;
    let address = address.trim();
    if let Some(Err(wrong)) = admin.node.address_rule.map(|rule| rule(address)) {
        return Err(bad(format!("the address of node {id} cannot be used: {wrong}")).into());
    }
    let owner = match tokio::time::timeout(timeout, admin.node.host.identify(address.to_owned())).await {
        Ok(Ok(owner)) => owner,
        Ok(Err(_)) => AddressOwner::Unknown("the asked node is stopping".to_owned()),
        Err(_) => AddressOwner::Unknown(format!("nothing has answered within {} ms", timeout.as_millis())),
    };
    let found = match owner {
        AddressOwner::Node(node) if node == id => {
            return Ok(HttpResponse::Ok().json(AddressAnswer { confirmed: true, detail: None }));
        }
        AddressOwner::Unknown(reason) => {
            return Ok(HttpResponse::Ok().json(AddressAnswer { confirmed: false, detail: Some(reason) }));
        }
        AddressOwner::Node(node) => format!("node {node}"),
        AddressOwner::OtherCluster(name) => format!("a node of the cluster {name:?}"),
        AddressOwner::OtherProtocol => "an HTTP port or another kind of server".to_owned(),
    };
    let asked = admin.status().node_id;
    let advice = format!("Give the address at which node {id} listens for other nodes, and not that for HTTP");
    Err(bad(format!("at {address}, node {asked} finds {found}, and not node {id}. {advice}")).into())
}
