//! Uses the names and the second paths that a7a3dc3d added.
#![allow(unused_imports, reason = "that they can be imported is all there is to see")]

mod of_raft_examples_bench_options {
    use raft_examples::bench::options::{ClientProtocol, ComparedSystem, LogStorageKind, PlotAxis, ThreadLayout};
}

mod of_raft_examples_ctl_cert {
    use raft_examples::ctl::cert::{CaDirectory, CertOptions, IssueOptions};
}

mod of_raft_examples_ctl_inspect {
    use raft_examples::ctl::inspect::InspectOptions;
}

mod of_raft_examples_ctl_log_level {
    use raft_examples::ctl::log_level::LogLevelOptions;
}

mod of_raft_examples_ctl_options {
    use raft_examples::ctl::options::{BackupOptions, RecordOptions, RestoreOptions};
}

mod of_raft_examples_ctl_recover {
    use raft_examples::ctl::recover::RecoverOptions;
}

mod of_raft_examples_ctl_token {
    use raft_examples::ctl::token::TokenOptions;
}

mod of_raft_examples_kv_access {
    use raft_examples::kv::access::CredentialHolder;
}

mod of_raft_examples_kv_browsers {
    use raft_examples::kv::browsers::CorsOptions;
}

mod of_raft_examples_kv_options {
    use raft_examples::kv::options::{ConfigSourceOptions, JoinOptions};
}

mod of_raft_examples_kv_store {
    use raft_examples::kv::store::Outcome;
}
