//! Gives each request the handle of the running node, which changes when the node starts again.

use std::cell::RefCell;
use std::rc::Rc;

use actix_web::dev::Extensions;
use tokio::sync::watch;

use crate::node_slot::NodeSlot;
use crate::service::StartedNode;

type NodeWatch = watch::Receiver<Option<StartedNode>>;

/// The node's handle as data for requests. Each worker keeps its own, so that a request neither locks nor allocates.
pub(crate) struct CurrentNode(RefCell<(NodeWatch, Option<Rc<Extensions>>)>);

impl CurrentNode {
    pub(crate) fn from_slot(slot: &NodeSlot) -> Self {
        let mut runs = slot.watch_node();
        runs.mark_changed();
        Self(RefCell::new((runs, None)))
    }

    /// Returns `None` while the node is stopped.
    pub(super) fn data(&self) -> Option<Rc<Extensions>> {
        let (runs, data) = &mut *self.0.borrow_mut();
        if runs.has_changed().unwrap_or(false) {
            *data = runs.borrow_and_update().clone().map(|node| {
                let mut data = Extensions::new();
                (node.add_handle)(&mut data);
                Rc::new(data)
            });
        }
        data.clone()
    }
}
