//! Decides whether the order of lists counts in a check. These functions are pure.
//!
//! Two members whose states differ only in the order of a list may have diverged, because `apply` has iterated over a `HashMap`. Or they are
//! equal, and the program saves a `HashMap` through a `Vec`. Only a test tells which, and it is too expensive for each check. So such a check
//! says nothing, and the members test their digests in the next one. If any member has found that the order varies, it counts for none.

use std::collections::BTreeMap;

use raft_actor_core::NodeId;

use crate::envelope::{AnyOrderDigest, ListOrder, MemberDigest};

type Digests = BTreeMap<NodeId, MemberDigest>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OrderOfLists {
    Counts,
    Varies,
    /// Members differ only in the order, and none has tested its digest.
    NeedsTest,
}

fn both_hashes(digests: &Digests) -> impl Iterator<Item = (u64, AnyOrderDigest)> {
    digests.values().filter_map(|digest| match *digest {
        MemberDigest::Ready(ready) => Some((ready.hash, ready.any_order?)),
        MemberDigest::Pending | MemberDigest::Missing => None,
    })
}

/// Returns whether two members differ in nothing but the order of lists.
pub(super) fn differs_in_order(digests: &Digests) -> bool {
    both_hashes(digests).any(|(hash, any_order)| {
        both_hashes(digests).any(|(its_hash, its_any_order)| its_hash != hash && its_any_order.hash == any_order.hash)
    })
}

pub(super) fn judge(digests: &Digests) -> OrderOfLists {
    let has_found = |wanted| both_hashes(digests).any(|(_, any_order)| any_order.order == wanted);
    if has_found(ListOrder::Varies) {
        OrderOfLists::Varies
    } else if differs_in_order(digests) && !has_found(ListOrder::Stable) {
        OrderOfLists::NeedsTest
    } else {
        OrderOfLists::Counts
    }
}

/// Returns the digests with the hashes that count.
pub(super) fn to_compare(digests: &Digests) -> Digests {
    let mut compared = digests.clone();
    if judge(digests) == OrderOfLists::Varies {
        for digest in compared.values_mut() {
            if let MemberDigest::Ready(ready) = digest {
                ready.hash = ready.compared_hash(true);
            }
        }
    }
    compared
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envelope::ListOrder::{Stable, Untested, Varies};
    use crate::envelope::ReadyDigest;

    fn digests(members: &[(u64, u64, ListOrder)]) -> Digests {
        let digests = members.iter().map(|&(hash, any_order, order)| {
            let any_order = Some(AnyOrderDigest { hash: any_order, order });
            MemberDigest::Ready(ReadyDigest { any_order, ..ReadyDigest::of(1, hash) })
        });
        (1..).map(NodeId::new).zip(digests).collect()
    }

    #[test]
    fn difference_in_order_counts_only_after_a_test() {
        assert_eq!(judge(&digests(&[(1, 7, Untested), (1, 7, Untested), (2, 7, Untested)])), OrderOfLists::NeedsTest);
        assert_eq!(judge(&digests(&[(1, 7, Stable), (1, 7, Untested), (2, 7, Stable)])), OrderOfLists::Counts);
        assert_eq!(judge(&digests(&[(1, 7, Stable), (1, 7, Varies), (2, 7, Stable)])), OrderOfLists::Varies);
    }

    #[test]
    fn other_values_count_at_once_and_beside_an_order_that_varies() {
        assert_eq!(judge(&digests(&[(1, 7, Untested), (1, 7, Untested), (2, 8, Untested)])), OrderOfLists::Counts);
        let compared = to_compare(&digests(&[(1, 7, Varies), (2, 7, Varies), (3, 8, Varies)]));
        assert_eq!(Vec::from_iter(compared.values().filter_map(|digest| Some(digest.ready()?.hash))), [7, 7, 8]);
    }
}
