//! A field that serde reads but never writes loses no value of an entity, of a call, or of what a handler passes on.

use futures_util::TryStreamExt;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{EntityHost, EntityTypes};
use serde::{Deserialize, Serialize};

use crate::builds::{Site, take_snapshots};
use crate::office::{Outcome, PATIENCE, in_time};

const NAMED: &str = "the field `hash` of `Secret` is read but never written";

macro_rules! build {
    ($name:ident, $(#[$hidden:meta])?) => {
        mod $name {
            use super::*;

            #[derive(Clone, Default, Serialize, Deserialize)]
            pub(super) struct Secret {
                $(#[$hidden])?
                pub(super) hash: Option<String>,
            }

            #[replicated]
            #[derive(Default)]
            pub(super) struct User {
                secret: Secret,
                kept: u64,
            }

            #[handlers]
            impl User {
                pub(super) fn register(&mut self, hash: String) {
                    self.secret.hash = Some(hash);
                }

                pub(super) fn keep(&mut self, secret: Secret) {
                    self.secret = secret;
                    // Otherwise the entity would look blank, and only the build with the undeclared field would store it.
                    self.kept += 1;
                }

                pub(super) fn share(&mut self, ctx: &mut ApplyContext<'_>) {
                    ctx.send::<User>("bob", user::Keep { secret: self.secret.clone() });
                }

                pub(super) fn kept(&self) -> u64 {
                    self.kept
                }

                pub(super) fn hash(&self) -> Option<String> {
                    self.secret.hash.clone()
                }
            }

            entities!(pub(super) Users { user: User });
        }
    };
}

build!(hiding, #[serde(skip_serializing)]);
build!(corrected,);
build!(declaring, #[serde(skip_serializing, alias = "unwritten:hash")]);

async fn start<T: EntityTypes>(site: &Site, executable: u64) -> Outcome<EntityHost<T>> {
    Ok(EntityHost::start(site.host(1).executable(executable).allow_mixed_builds(), EntityOptions::new(1)).await?)
}

#[actix_rt::test]
async fn calls_and_snapshots_are_refused_and_the_correction_finds_the_values() -> Outcome {
    let site = Site::of(1)?;
    let host = start::<hiding::Users>(&site, 1).await?;
    {
        use hiding::UserMethods;
        let ada = host.entities().with_timeout(PATIENCE).entity::<hiding::User>("ada");
        // This changes only the hidden field, so the entity still looks blank.
        ada.register("h4sh".to_owned()).await?;
        assert_eq!(ada.hash().await?.as_deref(), Some("h4sh"));
        let error = ada.keep(hiding::Secret::default()).await.expect_err("the call would lose the hash");
        assert!(matches!(error, EntityError::UnwrittenField { .. }) && error.to_string().contains(NAMED), "{error}");
        assert!(matches!(ada.share().await, Err(EntityError::Panicked { .. })));
    }
    let error = take_snapshots(host.admin().host()).await.expect_err("it would lose the hash");
    assert!(error.to_string().contains(NAMED), "{error}");
    let backup = async { host.admin().backup().await?.try_collect::<Vec<_>>().await };
    assert!(backup.await.is_err(), "it would lack the hash");
    host.shutdown().await;

    let host = start::<corrected::Users>(&site, 2).await?;
    let ada = host.entities().with_timeout(PATIENCE).entity::<corrected::User>("ada");
    assert_eq!(corrected::UserMethods::hash(&ada).await?.as_deref(), Some("h4sh"));
    take_snapshots(host.admin().host()).await
}

#[actix_rt::test]
async fn handler_of_a_command_in_the_log_is_never_refused() -> Outcome {
    let site = Site::of(1)?;
    let host = start::<declaring::Users>(&site, 1).await?;
    let ada = host.entities().with_timeout(PATIENCE).entity::<declaring::User>("ada");
    declaring::UserMethods::share(&ada).await?;
    let bob = host.entities().with_timeout(PATIENCE).entity::<declaring::User>("bob");
    in_time(bob.ask_until(declaring::user::Kept, |kept| *kept == 1)).await?;
    host.shutdown().await;
    site.remove_files(1, "stop")?;

    let host = start::<hiding::Users>(&site, 2).await?;
    let ada = host.entities().with_timeout(PATIENCE).entity::<hiding::User>("ada");
    hiding::UserMethods::register(&ada, "h4sh".to_owned()).await?;
    Ok(())
}
