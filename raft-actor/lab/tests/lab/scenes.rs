//! Tests that each scene reaches its final state, whatever the seed.

use serde_json::{Value, json};

use crate::support::JsonLab;

fn scene_names() -> Vec<String> {
    let mut scenes = JsonLab::with(1, 1).ask(&json!({"do": "scenes"}));
    let Value::Array(scenes) = scenes["scenes"].take() else { panic!("no scenes") };
    scenes.iter().map(|scene| scene["name"].as_str().expect("a name").to_owned()).collect()
}

#[test]
fn every_scene_reaches_its_outcome() {
    let mut broken = Vec::new();
    for name in scene_names() {
        for seed in 0..25 {
            let mut lab = JsonLab::with(seed, 5);
            let answer = lab.ask(&json!({"do": "act", "action": {"act": "scene", "name": name}}));
            let begins_us = answer["scene"]["begins_us"].as_u64();
            let ends_us = answer["scene"]["ends_us"].as_u64();
            if begins_us.is_none() || ends_us < begins_us {
                broken.push(format!("{name} with seed {seed}: {}", answer["scene"]));
                continue;
            }
            lab.ask(&json!({"do": "seek", "to_us": ends_us}));
            assert_eq!(lab.view()["scene"], answer["scene"], "{name} with seed {seed}");
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// The pictures of the tour rely on these logs and terms.
#[test]
fn scenes_match_their_titles() {
    let at = |name: &str, moment: &str| {
        let mut lab = JsonLab::with(1, 5);
        let answer = lab.ask(&json!({"do": "act", "action": {"act": "scene", "name": name}}));
        lab.ask(&json!({"do": "seek", "to_us": answer["scene"][moment]}));
        lab
    };
    let terms = |lab: &mut JsonLab| -> Vec<Vec<u64>> {
        let terms =
            |log: &Value| log.as_array().expect("a log").iter().filter_map(|entry| entry["term"].as_u64()).collect();
        lab.field_of_servers("log").iter().map(terms).collect()
    };
    let mut figure_7 = at("figure_7", "begins_us");
    assert_eq!(terms(&mut figure_7)[5], [1, 1, 1, 4, 4, 4, 4], "follower (e)");
    assert_eq!(figure_7.server(1)["term"], 8);
    let mut figure_7 = at("figure_7", "ends_us");
    assert!(terms(&mut figure_7).iter().all(|log| *log == [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 8]));

    let mut figure_8 = at("figure_8", "begins_us");
    assert_eq!(terms(&mut figure_8)[..3], [vec![1, 2, 4], vec![1, 2, 4], vec![1, 2]]);
    assert_eq!(
        figure_8.field_of_servers("commit_index")[..3],
        [0, 0, 0],
        "entry 2 is on a majority, and not committed"
    );
    let mut figure_8 = at("figure_8", "ends_us");
    assert_eq!(terms(&mut figure_8)[2][1], 3, "it was overwritten");

    let mut two_leaders = at("two_leaders", "ends_us");
    assert_eq!(two_leaders.leaders().len(), 2);
}

#[test]
fn user_action_cancels_scene_script() {
    let mut lab = JsonLab::with(1, 5);
    let answer = lab.ask(&json!({"do": "act", "action": {"act": "scene", "name": "leader_loss"}}));
    lab.ask(&json!({"do": "seek", "to_us": answer["scene"]["begins_us"]}));
    lab.act(json!({"act": "request"}));
    lab.advance_ms(2_000);
    assert_eq!(lab.leaders(), [1], "nobody stops the leader");
    assert_eq!(lab.action_error(json!({"act": "scene", "name": "opera"})), "There is no scene \"opera\".");
}
