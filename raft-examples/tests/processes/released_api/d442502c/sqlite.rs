//! Uses the public items that d442502c added to `raft_actor_sqlite`.

use raft_actor_sqlite::Function;

const fn function_api<A, T, E>(function: Function<A, T, E>) -> Function<A, T, E> {
    Function::<A, T, E>::frees_space(function)
}
