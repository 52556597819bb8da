//! Uses the public items of `raft_actor::date_and_random`, which d442502c added.

use std::fmt::Debug;
use std::time::SystemTime;

use raft_actor::ApplyContext;
use raft_actor::date_and_random::{DateAndRandom, Random};

use super::super::any;

fn date_and_random_api<This: DateAndRandom>() {
    let _: SystemTime = <This as DateAndRandom>::now(any::<&This>());
    let _: &mut Random = <This as DateAndRandom>::random(any::<&mut This>());
    let _: This = <This as DateAndRandom>::with_now(any::<This>(), any::<SystemTime>());
    let _: This = <This as DateAndRandom>::with_seed(any::<This>(), any::<u64>());
    implements!(ApplyContext<'_>: DateAndRandom);
}

fn random_api<T>() {
    let _: u64 = Random::u64(any::<&mut Random>());
    let _: u64 = Random::below(any::<&mut Random>(), any::<u64>());
    let _: [u8; 4] = Random::bytes::<4>(any::<&mut Random>());
    Random::shuffle::<T>(any::<&mut Random>(), any::<&mut [T]>());
    implements!(Random: Debug + Send + Sync);
}
