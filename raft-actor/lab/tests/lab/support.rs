//! Helpers for the tests of the lab.

use raft_lab::Lab;
use serde_json::{Value, json};

/// A lab whose requests and answers are JSON values.
pub(crate) struct JsonLab {
    lab: Lab,
}

impl JsonLab {
    /// Returns a lab at the beginning of a run.
    pub(crate) fn with(seed: u64, servers: u64) -> Self {
        Self::of(&json!({"version": 1, "seed": seed, "servers": servers}))
    }

    pub(crate) fn of(run: &Value) -> Self {
        let mut asked = Self { lab: Lab::default() };
        asked.ask(&json!({"do": "load", "run": run}));
        asked
    }

    /// Returns a lab with this many servers, in which S1 leads and all others follow it.
    pub(crate) fn led_by_1(servers: u64) -> Self {
        let mut asked = Self::with(3, servers);
        asked.act(json!({"act": "time_out", "server": 1}));
        asked.advance_ms(140);
        assert_eq!(asked.server(1)["role"], "leader");
        asked
    }

    /// Returns the answer to a request, which may be an error.
    pub(crate) fn try_ask(&mut self, request: &Value) -> Value {
        serde_json::from_str(&self.lab.call(&request.to_string())).expect("an answer is JSON")
    }

    /// Returns the answer to a request that must succeed.
    #[track_caller]
    pub(crate) fn ask(&mut self, request: &Value) -> Value {
        let answer = self.try_ask(request);
        assert_eq!(answer["error"], Value::Null, "{request}");
        answer
    }

    /// Applies an action that must succeed. Returns its events.
    #[track_caller]
    pub(crate) fn act(&mut self, action: Value) -> Vec<Value> {
        events(self.ask(&json!({"do": "act", "action": action})))
    }

    /// Tries an action that must fail. Returns the reason.
    #[track_caller]
    pub(crate) fn action_error(&mut self, action: Value) -> String {
        let answer = self.try_ask(&json!({"do": "act", "action": action}));
        answer["error"].as_str().unwrap_or_else(|| panic!("{action} was not refused")).to_owned()
    }

    /// Advances the virtual time by `ms` milliseconds. Returns the events that happened meanwhile.
    #[track_caller]
    pub(crate) fn advance_ms(&mut self, ms: u64) -> Vec<Value> {
        let to_us = self.now_us() + ms * 1_000;
        events(self.ask(&json!({"do": "advance", "to_us": to_us})))
    }

    pub(crate) fn view(&mut self) -> Value {
        let view = self.ask(&json!({"do": "view"}));
        assert_eq!(view["violations"], json!([]));
        view
    }

    pub(crate) fn now_us(&mut self) -> u64 {
        self.view()["now_us"].as_u64().expect("a time")
    }

    pub(crate) fn server(&mut self, server: usize) -> Value {
        self.view()["servers"][server - 1].take()
    }

    /// Returns the roles of all servers, in the order of their ids.
    pub(crate) fn roles(&mut self) -> Vec<String> {
        self.field_of_servers("role").iter().map(|role| role.as_str().expect("a role").to_owned()).collect()
    }

    /// Returns this field of all servers, in the order of their ids.
    pub(crate) fn field_of_servers(&mut self, field: &str) -> Vec<Value> {
        let view = self.view();
        view["servers"].as_array().expect("servers").iter().map(|server| server[field].clone()).collect()
    }

    /// Returns the ids of the servers that are leaders.
    pub(crate) fn leaders(&mut self) -> Vec<usize> {
        (1..).zip(self.roles()).filter(|(_, role)| role == "leader").map(|(server, _)| server).collect()
    }
}

fn events(mut answer: Value) -> Vec<Value> {
    match answer["events"].take() {
        Value::Array(events) => events,
        other => panic!("{other} are no events"),
    }
}

/// Returns the events of this kind.
pub(crate) fn events_of_kind<'a>(events: &'a [Value], kind: &str) -> Vec<&'a Value> {
    events.iter().filter(|event| event["event"] == kind).collect()
}
