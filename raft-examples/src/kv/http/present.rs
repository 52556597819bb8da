//! Gives each request the handle of the running node, which changes when the node starts again.

use std::cell::RefCell;
use std::rc::Rc;

use actix_web::dev::Extensions;
use raft_actor::RaftHandle;
use tokio::sync::watch;

use crate::kv::seat::Seat;
use crate::kv::state_machine::Kv;

type Runs = watch::Receiver<Option<RaftHandle<Kv>>>;

/// The node's handle as data for requests. Each worker keeps its own, so that a request neither locks nor allocates.
pub(crate) struct PresentNode(RefCell<(Runs, Option<Rc<Extensions>>)>);

impl PresentNode {
    pub(crate) fn of(seat: &Seat) -> Self {
        let mut runs = seat.runs();
        runs.mark_changed();
        Self(RefCell::new((runs, None)))
    }

    /// Returns `None` while the node is stopped.
    pub(super) fn data(&self) -> Option<Rc<Extensions>> {
        let (runs, data) = &mut *self.0.borrow_mut();
        if runs.has_changed().unwrap_or(false) {
            *data = runs.borrow_and_update().clone().map(|node| {
                let mut data = Extensions::new();
                data.insert(node);
                Rc::new(data)
            });
        }
        data.clone()
    }
}
