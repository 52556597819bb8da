//! `raft-scale groups`: what many groups cost.

use std::io::{self, Write};

use serde_json::json;

use super::group_cost_model::{FleetWorkload, MeasuredRates, measure};
use super::options::{GroupsOptions, Options};
use crate::chart::{Curve, Figure};

/// The clusters that are simulated to confirm the formula, as numbers of hosts and of groups. Each host has a member of
/// each group.
const SIMULATED: [(u64, u64); 4] = [(3, 25), (3, 50), (3, 100), (5, 25)];
/// Bytes of a megabyte.
const MB: f64 = 1e6;

/// Prints what many groups cost in messages, memory and syncs, and returns a chart.
pub(super) fn print_and_chart(groups: &GroupsOptions, options: &Options, out: &mut dyn Write) -> io::Result<Figure> {
    let GroupsOptions { hosts, groups, members, writes_per_s } = *groups;
    if members > hosts {
        let what = format!("{members} members of a group need as many hosts, but there are {hosts}");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
    }
    let writes_per_s = writes_per_s as f64;
    let fleet = |busy: u64| FleetWorkload { hosts, groups, members, busy, writes_per_s };
    let all = fleet(groups);
    if !options.json {
        writeln!(
            out,
            "{hosts} hosts, {groups} groups of {members} members, {writes_per_s} writes/s in each busy group"
        )?;
        let on_host = all.members_on_host();
        let mb = all.bytes_on_host() / MB;
        writeln!(out, "each host: {on_host:.0} members of groups, {mb:.0} MB without their state machines\n")?;
        writeln!(out, "{:>12}{:>22}{:>22}", "busy groups", "messages/s of a host", "syncs/s of a host")?;
    }
    let mut busy = vec![0, groups / 100, groups / 10, groups];
    busy.dedup();
    for busy in busy {
        print_fleet_costs(&fleet(busy), options, out)?;
    }
    if !options.json {
        writeln!(out, "\nAll hosts together each second, by formula, and simulated with each host in each group:\n")?;
        let names = ["hosts", "groups", "idle messages", "busy messages", "busy syncs"];
        writeln!(out, "{:>6}{:>8}{:>18}{:>20}{:>18}", names[0], names[1], names[2], names[3], names[4])?;
    }
    let mut dots = Vec::new();
    for (hosts, groups) in SIMULATED {
        let fleet = FleetWorkload { hosts, groups, members: hosts, busy: groups, writes_per_s };
        let measured = measure(&fleet, options.seed).map_err(|failure| io::Error::other(failure.to_string()))?;
        print_comparison(&fleet, &measured, options, out)?;
        if hosts == 3 {
            dots.push((groups as f64, measured.messages_per_s / 3.0));
        }
    }
    let curve = |hosts: u64, dots| {
        let on_host = all.members_on_host();
        let at = |members_on_host: f64| {
            let groups = (members_on_host * hosts as f64 / 3.0) as u64;
            let fleet = FleetWorkload { hosts, groups, members: 3, busy: groups, writes_per_s };
            (members_on_host, fleet.messages_per_s() / hosts as f64)
        };
        Curve { label: format!("{hosts} hosts"), line: vec![at(0.0), at(on_host)], dots }
    };
    let mut curves = vec![curve(3, dots)];
    curves.extend((hosts > 3).then(|| curve(hosts, Vec::new())));
    Ok(Figure {
        title: "Messages of a host with busy groups of 3 members; dots are simulated",
        x: "busy groups with a member on the host",
        y: "messages sent each second",
        curves,
        distribution_over: None,
    })
}

fn print_fleet_costs(fleet: &FleetWorkload, options: &Options, out: &mut dyn Write) -> io::Result<()> {
    let hosts = fleet.hosts as f64;
    let messages = fleet.messages_per_s() / hosts;
    let syncs = fleet.syncs_per_s() / hosts;
    if !options.json {
        return writeln!(out, "{:>12}{messages:>22.0}{syncs:>22.0}", fleet.busy);
    }
    let row = json!({
        "hosts": fleet.hosts,
        "groups": fleet.groups,
        "members": fleet.members,
        "busy_groups": fleet.busy,
        "writes_per_s_and_busy_group": fleet.writes_per_s,
        "members_on_host": fleet.members_on_host(),
        "bytes_on_host": fleet.bytes_on_host(),
        "messages_per_s_and_host": messages,
        "syncs_per_s_and_host": syncs,
    });
    writeln!(out, "{row}")
}

fn print_comparison(
    fleet: &FleetWorkload,
    measured: &MeasuredRates,
    options: &Options,
    out: &mut dyn Write,
) -> io::Result<()> {
    let idle = FleetWorkload { busy: 0, ..*fleet };
    let pairs = [
        (idle.messages_per_s(), measured.idle_messages_per_s),
        (fleet.messages_per_s(), measured.messages_per_s),
        (fleet.syncs_per_s(), measured.syncs_per_s),
    ];
    if !options.json {
        let [idle, busy, syncs] = pairs.map(|(formula, simulated)| format!("{formula:.0} ({simulated:.0})"));
        return writeln!(out, "{:>6}{:>8}{idle:>18}{busy:>20}{syncs:>18}", fleet.hosts, fleet.groups);
    }
    for ((formula, simulated), what) in pairs.into_iter().zip(["idle_messages", "busy_messages", "busy_syncs"]) {
        let row = json!({
            "hosts": fleet.hosts,
            "groups": fleet.groups,
            "members": fleet.members,
            "what": what,
            "formula_per_s": formula,
            "simulated_per_s": simulated,
        });
        writeln!(out, "{row}")?;
    }
    Ok(())
}
