// Shows the folder `docs` of the repository in the API documentation, with an empty module for each page.
//
// Only rustdoc reads the pages, so they cost a build nothing. It reads them through the symbolic link `raft-actor/docs`,
// which `cargo package` follows, and which a checkout on Windows may lack. The code blocks are no doctests here: the
// `lib.rs` of a package that has their dependencies includes each page for that. The tutorial has a test of its own.

//! The tutorial, the guides, the pages for operators, and the reference.
//!
#![cfg_attr(all(doc, unix, not(doctest)), doc = include_str!("../../docs/README.md"))]
#![cfg_attr(doc, doc = concat!("\n<script data-page='README.md'>", include_str!("links.js"), "</script>"))]
#![allow(missing_docs, reason = "only rustdoc sees the pages")]

/// The module must have the name of the file in lower case, because `links.js` relies on that.
macro_rules! page {
    ($module:ident, $path:literal) => {
        #[cfg_attr(all(doc, unix, not(doctest)), doc = include_str!(concat!("../../docs/", $path)))]
        #[cfg_attr(doc, doc = concat!("\n<script data-page='", $path, "'>", include_str!("links.js"), "</script>"))]
        pub mod $module {}
    };
}

/// Builds one program, an auction house. If you are new, read these pages in order:
///
/// 1. [Your first actor](tutorial::first_actor)
/// 2. [In your application](tutorial::application)
/// 3. [Timers, jobs and feeds](tutorial::timers)
/// 4. [A second actor](tutorial::second_actor)
/// 5. [Three nodes](tutorial::three_nodes)
/// 6. [Shipping a release](tutorial::release)
pub mod tutorial {
    page!(application, "tutorial/APPLICATION.md");
    page!(first_actor, "tutorial/FIRST_ACTOR.md");
    page!(release, "tutorial/RELEASE.md");
    page!(second_actor, "tutorial/SECOND_ACTOR.md");
    page!(three_nodes, "tutorial/THREE_NODES.md");
    page!(timers, "tutorial/TIMERS.md");
}

/// One page for each topic of an application. [WHICH_API](guide::which_api) gives an overview.
pub mod guide {
    page!(actors, "guide/ACTORS.md");
    page!(clients, "guide/CLIENTS.md");
    page!(compatibility, "guide/COMPATIBILITY.md");
    page!(databases, "guide/DATABASES.md");
    page!(embedding, "guide/EMBEDDING.md");
    page!(entities, "guide/ENTITIES.md");
    page!(from_postgres, "guide/FROM_POSTGRES.md");
    page!(groups, "guide/GROUPS.md");
    page!(mixed_builds, "guide/MIXED_BUILDS.md");
    page!(outside, "guide/OUTSIDE.md");
    page!(reads, "guide/READS.md");
    page!(services, "guide/SERVICES.md");
    page!(tables, "guide/TABLES.md");
    page!(several_actors, "guide/SEVERAL_ACTORS.md");
    page!(simulation, "guide/SIMULATION.md");
    page!(state_machines, "guide/STATE_MACHINES.md");
    page!(which_api, "guide/WHICH_API.md");
}

/// How to operate a cluster. Begin with the [checklist](operate::checklist), or with [INCIDENTS](operate::incidents) if something is wrong.
pub mod operate {
    page!(backups, "operate/BACKUPS.md");
    page!(checklist, "operate/CHECKLIST.md");
    page!(deploying, "operate/DEPLOYING.md");
    page!(failover, "operate/FAILOVER.md");
    page!(incidents, "operate/INCIDENTS.md");
    page!(membership, "operate/MEMBERSHIP.md");
    page!(operating, "operate/OPERATING.md");
    page!(recovery, "operate/RECOVERY.md");
    page!(scale, "operate/SCALE.md");
    page!(security, "operate/SECURITY.md");
    page!(shards, "operate/SHARDS.md");
    page!(slow, "operate/SLOW.md");
    page!(upgrading, "operate/UPGRADING.md");
}

page!(deploy, "deploy/README.md");

/// Settings, routes, metrics and limits.
pub mod reference {
    page!(comparison, "reference/COMPARISON.md");
    page!(events, "reference/EVENTS.md");
    page!(glossary, "reference/GLOSSARY.md");
    page!(http, "reference/HTTP.md");
    page!(licences, "reference/LICENCES.md");
    page!(limits, "reference/LIMITS.md");
    page!(metrics, "reference/METRICS.md");
    page!(raftctl, "reference/RAFTCTL.md");
    page!(settings, "reference/SETTINGS.md");
    page!(sqlite, "reference/SQLITE.md");
    page!(versions, "reference/VERSIONS.md");
}

/// For contributors: how the library works, and how it is tested. Begin with [ARCHITECTURE](internals::architecture).
pub mod internals {
    page!(architecture, "internals/ARCHITECTURE.md");
    page!(benchmarks, "internals/BENCHMARKS.md");
    page!(disk_format, "internals/DISK_FORMAT.md");
    page!(faults, "internals/FAULTS.md");
    page!(lab, "internals/LAB.md");
    page!(protocol, "internals/PROTOCOL.md");
    page!(sharding, "internals/SHARDING.md");
    page!(testing, "internals/TESTING.md");
    page!(verification, "internals/VERIFICATION.md");
    page!(wire, "internals/WIRE.md");
}
