//! Requests and answers as JSON.

use serde::Serialize;

use crate::Run;
use crate::events::Event;
use crate::json::{FromJson, ObjectFields};
use crate::run_config::{RunOptions, RunWithOptions};
use crate::scenes;
use crate::timeline::Timeline;
use crate::view_model::{SceneView, View};

/// How many entries of each log a view shows by default.
const ENTRIES_SHOWN: u64 = 100;

/// A simulated world that is controlled by requests.
#[derive(Debug)]
pub struct Lab {
    timeline: Timeline,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Answer<'a> {
    /// The answer to requests that change the world.
    Happened {
        now_us: u64,
        events: Vec<Event>,
        #[serde(skip_serializing_if = "Option::is_none")]
        scene: Option<SceneView>,
    },
    View(Box<View<'a>>),
    Run(Box<RunWithOptions>),
    Scenes {
        scenes: Vec<SceneName>,
    },
    Hash {
        hash: String,
        events: usize,
    },
    Error {
        error: String,
    },
}

#[derive(Debug, Serialize)]
struct SceneName {
    name: &'static str,
    title: &'static str,
}

impl Default for Lab {
    /// Returns a lab at the beginning of a run with five servers.
    fn default() -> Self {
        let run = RunWithOptions { run: Run::new(1, 5), options: RunOptions::default() };
        Self { timeline: Timeline::new(run).expect("five servers are possible").0 }
    }
}

impl Lab {
    /// Answers a request. The answer is always a JSON object: `{"error":"One sentence."}` if the request failed and
    /// changed nothing.
    pub fn call(&mut self, request: &str) -> String {
        let answer = self.answer(request).unwrap_or_else(|error| Answer::Error { error });
        // Serializing an answer to JSON cannot fail.
        serde_json::to_string(&answer).unwrap_or_default()
    }

    /// Answers one of the requests of docs/internals/LAB.md.
    fn answer(&mut self, request: &str) -> Result<Answer<'_>, String> {
        let mut fields = ObjectFields::parse(request)?;
        let what: String = fields.take("do")?;
        let timeline = &mut self.timeline;
        let events = match what.as_str() {
            "load" => {
                let run = fields.take("run")?;
                fields.reject_unknown_fields()?;
                let events;
                (*timeline, events) = Timeline::new(run)?;
                events
            }
            "act" => {
                let action = fields.take("action")?;
                fields.reject_unknown_fields()?;
                timeline.act(action)?
            }
            "advance" => timeline.advance(take_last_field(fields, "to_us")?),
            "seek" => {
                let events_from_us = fields.take("events_from_us")?;
                timeline.seek(take_last_field(fields, "to_us")?, events_from_us)
            }
            "step" => {
                fields.reject_unknown_fields()?;
                timeline.step()
            }
            "view" => {
                let entries: Option<u64> = take_last_field(fields, "entries")?;
                return Ok(Answer::View(Box::new(timeline.world().view(entries.unwrap_or(ENTRIES_SHOWN)))));
            }
            "run" => {
                fields.reject_unknown_fields()?;
                return Ok(Answer::Run(Box::new(timeline.run())));
            }
            "scenes" => {
                fields.reject_unknown_fields()?;
                let scenes = scenes::all().map(|scene| SceneName { name: scene.name, title: scene.title }).collect();
                return Ok(Answer::Scenes { scenes });
            }
            "hash" => {
                let (hash, events) = timeline.hash(take_last_field(fields, "to_us")?)?;
                return Ok(Answer::Hash { hash: format!("{hash:016x}"), events });
            }
            _ => return Err(format!("The lab does not know how to do \"{what}\".")),
        };
        let begins_scene = matches!(what.as_str(), "act" | "load") && timeline.world().has_begun_scene();
        let scene = if begins_scene { timeline.scene_with_end_times() } else { None };
        Ok(Answer::Happened { now_us: timeline.world().now_us, events, scene })
    }
}

/// Reads the field `name` of a request, and fails if any other field is left unread.
fn take_last_field<T: FromJson>(mut fields: ObjectFields, name: &str) -> Result<T, String> {
    let value = fields.take(name)?;
    fields.reject_unknown_fields().map(|()| value)
}
