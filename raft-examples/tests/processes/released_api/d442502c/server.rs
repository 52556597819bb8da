//! Uses the public items that d442502c added to `raft_actor_server`.

use clap::Args;
use raft_actor_server::Server;

use super::super::any;

fn server_api<S: 'static, O: Args + Send + Sync + 'static>() {
    let _: Server<S, O> = Server::<S, O>::without_origin_check(any::<Server<S, O>>());
    let _: Server<S, O> = Server::<S, O>::one_build_at_a_time(any::<Server<S, O>>());
    let _: Server<S, O> = Server::<S, O>::release_name(any::<Server<S, O>>(), any::<&str>());
    let _: Server<S, O> = Server::<S, O>::pass_panics_to_hook(any::<Server<S, O>>());
}
