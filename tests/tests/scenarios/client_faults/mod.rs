//! One list of faults for all clients: the session of a handle, a remote client, and a call to an entity.
//!
//! After each fault, the client must work again, no write may be applied twice or out of order, and each outcome must be true.

mod cluster;

use raft_actor::internal::engine::DEFAULT_LIFETIME;

use crate::support::ms;
use cluster::{BYTES_MAX, Kind, LIFETIME, Told, WRITE_TIMEOUT, with_each_client};

#[test]
fn lost_request_is_repeated() {
    with_each_client(|cluster| {
        let write = cluster.begin_write(0);
        cluster.lose_client_messages()?;
        cluster.require_now(write, None)?;
        cluster.require(write, Told::Applied)
    });
}

#[test]
fn lost_reply_is_answered_from_memory() {
    with_each_client(|cluster| {
        let write = cluster.begin_uncommitted_write()?;
        cluster.lose_client_messages()?;
        cluster.require_now(write, None)?;
        cluster.require(write, Told::Applied)
    });
}

#[test]
fn write_in_flight_survives_its_leader() {
    with_each_client(|cluster| {
        cluster.write(Told::Applied)?;
        let write = cluster.begin_uncommitted_write()?;
        cluster.world.crash(cluster.leader);
        cluster.require(write, Told::Applied)
    });
}

#[test]
fn hung_leader_is_left() {
    with_each_client(|cluster| {
        cluster.world.pause(cluster.leader);
        cluster.write(Told::Applied)?;
        cluster.world.resume(cluster.leader);
        Ok(())
    });
}

#[test]
fn write_without_a_leader_fails_at_its_deadline() {
    with_each_client(|cluster| {
        cluster.crash_majority();
        cluster.world.run_for(ms(2_000))?;
        // The router cannot trust a refusal, because its messages may arrive twice.
        cluster.write(if cluster.kind == Kind::Entity { Told::MaybeApplied } else { Told::NotApplied })
    });
}

#[test]
fn later_refusals_leave_a_write_in_doubt() {
    with_each_client(|cluster| {
        let write = cluster.begin_uncommitted_write()?;
        cluster.crash_majority();
        cluster.require(write, Told::MaybeApplied)
    });
}

#[test]
fn refused_first_write_opens_its_session_after_a_long_outage() {
    with_each_client(|cluster| {
        cluster.crash_majority();
        cluster.world.run_for(ms(2_000))?;
        let write = cluster.begin_write(0);
        cluster.world.run_for(LIFETIME)?;
        cluster.start_all();
        cluster.require(write, Told::Applied)
    });
}

#[test]
fn overloaded_client_refuses_at_once() {
    with_each_client(|cluster| {
        cluster.crash_majority();
        cluster.world.run_for(ms(2_000))?;
        let writes = [BYTES_MAX / 32; 48].map(|padding| cluster.begin_write(padding));
        cluster.world.run_for(ms(10))?;
        cluster.require_now(writes[0], None)?;
        cluster.require_now(writes[47], Some(Told::NotApplied))?;
        // Skip to the deadline, because the retries of so many bytes take long to simulate.
        cluster.world.jump_clock(cluster.caller, WRITE_TIMEOUT);
        cluster.require(writes[47], Told::NotApplied)
    });
}

#[test]
fn idle_client_outlives_its_session() {
    with_each_client(|cluster| {
        cluster.write(Told::Applied)?;
        cluster.world.ids().into_iter().for_each(|id| cluster.world.jump_clock(id, 2 * DEFAULT_LIFETIME));
        cluster.write(Told::Applied)
    });
}

#[test]
fn session_that_expires_unnoticed_fails_one_write() {
    with_each_client(|cluster| {
        cluster.write(Told::Applied)?;
        cluster.world.jump_clock(cluster.leader, 2 * DEFAULT_LIFETIME);
        // Only the error of a remote client can say that the refused attempt was the only one.
        cluster.write(if cluster.kind == Kind::Remote { Told::NotApplied } else { Told::MaybeApplied })
    });
}

#[test]
fn retry_after_the_lifetime_is_not_applied_again() {
    with_each_client(|cluster| {
        let write = cluster.begin_uncommitted_write()?;
        cluster.lose_client_messages()?;
        cluster.world.pause(cluster.caller);
        cluster.world.run_for(LIFETIME + ms(2_000))?;
        cluster.world.resume(cluster.caller);
        // A shard remembers its sessions for longer than any call may take, and a remote client gets the lifetime that it asks for.
        cluster.require(
            write,
            if matches!(cluster.kind, Kind::Entity | Kind::Remote) { Told::Applied } else { Told::MaybeApplied },
        )
    });
}

/// The last checks of a run begin when the world is calm, and take for granted that no earlier write is applied later.
#[test]
fn world_is_not_calm_while_a_slow_link_holds_a_write() {
    with_each_client(|cluster| {
        if cluster.kind == Kind::Remote {
            return Ok(());
        }
        cluster.world.set_bandwidth(cluster.caller, cluster.leader, Some(50_000));
        let write = cluster.begin_write(50_000);
        cluster.world.run_for(ms(10))?;
        cluster.world.heal_all();
        cluster.world.run_for(ms(100))?;
        cluster.require_now(write, None)?;
        let is_calm = cluster.world.run_until(ms(5_000), |world| world.is_calm())?;
        cluster.world.require(is_calm, "the link delivers all that it holds")?;
        cluster.world.run_for(ms(100))?;
        cluster.require_now(write, Some(Told::Applied))
    });
}
