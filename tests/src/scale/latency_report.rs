//! `raft-scale regions`: how long requests take, and where the leader should be.

use std::io::{self, Write};

use serde_json::json;

use super::latency_model::{Deployment, Operation};
use super::latency_simulation::simulate;
use super::options::{Options, RegionsOptions};
use super::round_trips::RoundTripTimes;
use crate::chart::{Curve, Figure};

/// Deployments that are compared if none is given: on one continent, around the world, and with five members.
const EXAMPLES: [&str; 3] =
    ["virginia,iowa,washington", "virginia,dublin,singapore", "virginia,washington,dublin,singapore,tokyo"];

/// Prints how long requests take for each placement of the members, and returns a chart.
pub(super) fn print_and_chart(regions: &RegionsOptions, options: &Options, out: &mut dyn Write) -> io::Result<Figure> {
    let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidInput, what);
    let trips = match &regions.round_trips {
        None => RoundTripTimes::of_cloud_regions(),
        Some(path) => {
            let named = |what: String| invalid(format!("{}: {what}", path.display()));
            let text = std::fs::read_to_string(path).map_err(|error| named(error.to_string()))?;
            RoundTripTimes::parse(&text).map_err(named)?
        }
    };
    let places = |names: &str| names.split(',').map(|name| trips.place(name.trim())).collect::<Result<Vec<_>, _>>();
    let clients = match &regions.clients {
        None => (0..trips.places().len()).collect(),
        Some(names) => places(names).map_err(invalid)?,
    };
    let members = match regions.members.as_slice() {
        [] => EXAMPLES.map(str::to_owned).to_vec(),
        given => given.to_vec(),
    };
    let mut writes = Vec::new();
    let mut lease_reads = Vec::new();
    for members in members {
        let mut members = places(members.as_str()).map_err(invalid)?;
        members.sort_unstable();
        members.dedup();
        let mut deployment =
            Deployment::with_best_leader(&trips, &members, &clients).expect("a text has at least one part");
        if let Some(leader) = &regions.leader {
            deployment.leader = trips.place(leader).map_err(invalid)?;
            if !members.contains(&deployment.leader) {
                return Err(invalid(format!("there is no member in {leader}, so it cannot lead")));
            }
        }
        let simulated = simulate(&deployment, options.seed).map_err(|failure| io::Error::other(failure.to_string()))?;
        let table = LatencyTable { deployment: &deployment, clients: &clients, simulated: &simulated };
        if options.json {
            table.print_json(out)?
        } else {
            table.print(out)?
        }
        writes.push(table.curve());
        lease_reads.extend(table.simulated_points(Operation::LeaseRead));
    }
    let end = writes.iter().flat_map(|curve| &curve.line).map(|(x, _)| *x).fold(0.0, f64::max);
    writes.push(Curve { label: "lease reads".to_owned(), line: vec![(0.0, 0.0), (end, end)], dots: lease_reads });
    Ok(Figure {
        title: "How long a request takes; dots are simulated",
        x: "round trip from the client to the leader, ms",
        y: "ms until the answer",
        curves: writes,
        distribution_over: None,
    })
}

/// How long requests take with one placement of the members and the leader.
struct LatencyTable<'a> {
    deployment: &'a Deployment<'a>,
    clients: &'a [usize],
    /// For each member, the simulated time of each operation.
    simulated: &'a [[f64; 4]],
}

impl LatencyTable<'_> {
    fn place_name(&self, place: usize) -> &str {
        &self.deployment.trips.places()[place]
    }

    fn member_names(&self) -> Vec<&str> {
        self.deployment.members.iter().map(|member| self.place_name(*member)).collect()
    }

    /// Returns the same deployment with each of its members as the leader.
    fn leader_placements(&self) -> impl Iterator<Item = Deployment<'_>> {
        self.deployment.members.iter().map(move |leader| Deployment { leader: *leader, ..self.deployment.clone() })
    }

    /// Returns the simulated times of a client, if there is a member at its place.
    fn simulated_latency(&self, client: usize) -> Option<&[f64; 4]> {
        let member = self.deployment.members.iter().position(|member| *member == client)?;
        self.simulated.get(member)
    }

    fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{} members: {}", self.deployment.members.len(), self.member_names().join(", "))?;
        writeln!(out, "\n{:<14}{:>12}{:>14}{:>16}", "leader in", "majority", "mean write", "longest write")?;
        for at in self.leader_placements() {
            let majority = at.majority_ms();
            let mean = at.mean_write_ms(self.clients);
            let longest = at.longest_write_ms(self.clients);
            writeln!(out, "{:<14}{majority:>9.0} ms{mean:>11.0} ms{longest:>13.0} ms", self.place_name(at.leader))?;
        }
        let leader = self.place_name(self.deployment.leader);
        writeln!(out, "\nWith the leader in {leader}, in ms by formula, and simulated where there is a member:\n")?;
        writeln!(out, "{:<14}{:>14}{:>14}{:>14}{:>14}", "client in", "write", "read", "lease read", "stale read")?;
        for client in self.clients {
            write!(out, "{:<14}", self.place_name(*client))?;
            for (at, operation) in Operation::ALL.into_iter().enumerate() {
                let formula = self.deployment.latency_ms(operation, *client);
                let cell = match self.simulated_latency(*client) {
                    Some(simulated) => format!("{formula:.0} ({:.0})", simulated[at]),
                    None => format!("{formula:.0}"),
                };
                write!(out, "{cell:>14}")?;
            }
            writeln!(out)?;
        }
        writeln!(out)
    }

    fn print_json(&self, out: &mut dyn Write) -> io::Result<()> {
        let members = self.member_names();
        for at in self.leader_placements() {
            let row = json!({
                "members": members,
                "leader": self.place_name(at.leader),
                "majority_ms": at.majority_ms(),
                "mean_write_ms": at.mean_write_ms(self.clients),
                "longest_write_ms": at.longest_write_ms(self.clients),
            });
            writeln!(out, "{row}")?;
        }
        for client in self.clients {
            for (at, operation) in Operation::ALL.into_iter().enumerate() {
                let row = json!({
                    "members": members,
                    "leader": self.place_name(self.deployment.leader),
                    "client": self.place_name(*client),
                    "operation": operation.name(),
                    "formula_ms": self.deployment.latency_ms(operation, *client),
                    "simulated_ms": self.simulated_latency(*client).map(|simulated| simulated[at]),
                });
                writeln!(out, "{row}")?;
            }
        }
        Ok(())
    }

    /// Returns the curve of how long a write takes, as a function of the client's round trip to the leader.
    fn curve(&self) -> Curve {
        let deployment = self.deployment;
        let to_leader = |client: &usize| deployment.trips.between(*client, deployment.leader);
        let end = self.clients.iter().map(to_leader).fold(0.0, f64::max);
        let majority = deployment.majority_ms();
        Curve {
            label: format!("writes, members in {}", self.member_names().join(", ")),
            line: vec![(0.0, majority), (end, end + majority)],
            dots: self.simulated_points(Operation::Write),
        }
    }

    /// Returns a point for each member: its round trip to the leader, and the simulated time of the operation at that
    /// member.
    fn simulated_points(&self, operation: Operation) -> Vec<(f64, f64)> {
        let at = Operation::ALL.iter().position(|known| *known == operation).unwrap_or_default();
        let members = self.deployment.members.iter().zip(self.simulated);
        members.map(|(member, ms)| (self.deployment.trips.between(*member, self.deployment.leader), ms[at])).collect()
    }
}
