//! Answers that a standby cannot read.

use std::time::Duration;

use actix_web::ResponseError;
use raft_actor::client::RequestError;
use raft_actor::handle::Call;
use raft_actor::prelude::*;
use raft_actor::{ReadError, WriteError};

use super::{NEW, Site, wait_until_ready_as_standby};

macro_rules! release {
    ($name:ident, $result:ty, $convert:expr) => {
        mod $name {
            use super::*;

            #[replicated]
            #[derive(Default)]
            pub(super) struct Till {
                sum: u64,
            }

            #[handlers]
            impl Till {
                fn pay(&mut self) -> $result {
                    self.sum += 1;
                    self.sum()
                }

                fn sum(&self) -> $result {
                    $convert(self.sum)
                }
            }
        }
    };
}

release!(old, u64, std::convert::identity);
release!(new, Duration, Duration::from_secs);

use new::{TillMethods as _, till};
use old::TillMethods as _;

#[actix_rt::test]
async fn unreadable_answer_has_its_own_error_and_its_command_is_applied_once() {
    let (mut site, serving) = Site::found::<old::Till>(3).await;
    let standby = site.run::<new::Till>(1, NEW).await;
    wait_until_ready_as_standby(&standby).await;

    let address = standby.addr();
    let (first, second) =
        futures_util::future::join(address.send(Call(till::Pay)), address.send(Call(till::Pay))).await;
    let outcomes = [
        standby.pay().await,
        standby.once(Some("key")).pay().await,
        first.expect("the address is open"),
        second.expect("the address is open"),
    ];
    for outcome in outcomes {
        let error = outcome.expect_err("a number is no duration");
        assert!(matches!(error, WriteError::UnreadableResponse { .. }), "{error}");
        assert!(error.maybe_applied() && !error.is_temporary());
        assert_eq!(error.http_status_and_name(), (500, "unreadable_answer"));
        assert!(error.to_string().starts_with("the command was applied, so do not repeat it"), "{error}");
    }
    assert_eq!(serving.sum().await.expect("it reads its own answers"), 4);

    for outcome in [standby.sum().await, standby.ask_until(till::Sum, |_| true).await] {
        let error = outcome.expect_err("a number is no duration");
        assert!(matches!(error, ReadError::UnreadableAnswer { .. }) && !error.is_temporary(), "{error}");
        assert_eq!(error.status_code().as_u16(), 500);
    }
}
