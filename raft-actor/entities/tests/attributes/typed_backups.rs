//! A program reads a backup of entities with its own types.

use futures_util::TryStreamExt;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{AdminError, read_backup};

use crate::{Outcome, PATIENCE};

/// Defines a release whose entity type and field have these names.
macro_rules! release {
    ($module:ident, $entity_type:ident, $field:ident) => {
        mod $module {
            use raft_actor_entities::prelude::*;

            #[replicated]
            #[derive(Default)]
            pub(super) struct Account {
                #[serde(default)]
                pub(super) $field: u64,
            }

            #[handlers]
            impl Account {
                fn deposit(&mut self, cents: u64) {
                    self.$field += cents;
                }
            }

            #[sharded]
            pub(super) struct Bank {
                $entity_type: Account,
            }
        }
    };
}

release!(first, account, cents);
release!(renamed_field, account, balance);
release!(renamed_type, wallet, cents);

#[actix_rt::test]
async fn backup_is_read_with_types_that_fit_and_with_no_others() -> Outcome {
    use first::{Account, AccountMethods as _, Bank, BankMethods as _};

    let cluster = LocalEntityCluster::<Bank>::start(1, EntityOptions::new(4)).await?;
    let bank = cluster.node(1).with_timeout(PATIENCE);
    for (key, cents) in [("eve", 3), ("ada", 1), ("bob", 2)] {
        bank.account(key).deposit(cents).await?;
    }
    let place = tempfile::tempdir()?;
    let file = place.path().join("backup");
    let backup = cluster.admin(1).backup().await?.try_collect::<Vec<_>>().await?.concat();
    std::fs::write(&file, &backup)?;

    let entities = read_backup::<Bank>(&file)?;
    let balances = Vec::from_iter(entities.all::<Account>().map(|(key, account)| (key, account.cents)));
    assert_eq!(balances, [("ada", 1), ("bob", 2), ("eve", 3)]);
    assert_eq!(entities.get::<Account>("bob").map(|account| account.cents), Some(2));
    assert!(entities.get::<Account>("zoe").is_none());

    let drops_values = read_backup::<renamed_field::Bank>(&file).expect_err("it lacks the field").to_string();
    assert!(drops_values.contains("would drop the stored values of `cents`"), "{drops_values}");
    let lacks_type = read_backup::<renamed_type::Bank>(&file).expect_err("it lacks the type").to_string();
    assert!(lacks_type.contains("entity account") && lacks_type.contains("no such type"), "{lacks_type}");
    std::fs::write(&file, &backup[..backup.len() - 1])?;
    assert!(matches!(read_backup::<Bank>(&file), Err(AdminError::BadBackup { .. })));
    Ok(())
}
