//! Uses the public items that commit a7a3dc3d added.

use super::{any, local_future};

mod examples;
mod second_names;
mod tls;
