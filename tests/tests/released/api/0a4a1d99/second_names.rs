//! Uses the names and the second paths that 0a4a1d99 added.
#![allow(unused_imports, reason = "that they can be imported is all there is to see")]

mod of_raft_actor_attributes {
    use raft_actor::attributes::{IsEntity, handlers, replicated};
}

mod of_raft_actor_prelude {
    use raft_actor::prelude::{handlers, replicated};
}

mod of_raft_actor_entities_prelude {
    use raft_actor_entities::prelude::{handlers, replicated, sharded};
}

mod of_raft_actor_entities {
    use raft_actor_entities::sharded;
}
