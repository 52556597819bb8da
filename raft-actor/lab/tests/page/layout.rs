//! Tests that the page fits on small and large screens, and that every control has a name for screen readers.

use serde_json::Value;

use crate::tab::Tab;

#[test]
fn layout_fits_frame_phone_and_wide_screen() {
    for (width, height) in [(800, 580), (360, 640), (1440, 900)] {
        let Some(mut tab) = Tab::open_with("", width, height) else { return };
        for servers in [1, 5, 9] {
            let run = format!("{{version: 1, seed: 3, servers: {servers}, settings: {{}}, actions: []}}");
            let _: bool = tab.get(&format!("raft.player.load({run}, 500000)"));
            tab.draw();
            let outside: Vec<String> = tab.get(
                "[...document.querySelectorAll('button, [data-node] .disc, [data-node] text, #timeline, #speed')].filter((one) => { \
                 const box = one.getBoundingClientRect(); const inside = one.closest('#story, #logs, #details, #requests ul'); \
                 return box.width && !inside && (box.left < 0 || box.top < 0 || box.right > innerWidth || box.bottom > innerHeight); \
                 }).map((one) => one.textContent || one.id)",
            );
            assert_eq!(outside, Vec::<String>::new(), "{servers} servers in {width} x {height}");
        }
        assert!(tab.get::<bool>("document.documentElement.scrollWidth <= innerWidth"), "{width} x {height}");
    }
}

#[test]
fn every_control_has_an_accessible_name() {
    let Some(mut tab) = Tab::open("") else { return };
    tab.seek(500_000);
    tab.click("[data-node='1'] .disc");
    tab.click("[popovertarget=servers]");
    let named = ["button", "slider", "checkbox", "combobox", "textbox", "tab", "menuitem", "dialog", "region"];
    let nameless: Vec<Value> = tab
        .accessibility()
        .into_iter()
        .filter(|node| node["ignored"] == false)
        .filter(|node| node["role"]["value"].as_str().is_some_and(|role| named.contains(&role)))
        .filter(|node| node["name"]["value"].as_str().unwrap_or_default().trim().is_empty())
        .collect();
    assert_eq!(nameless, Vec::<Value>::new());
}

#[test]
fn phone_shows_no_text_below_ten_pixels() {
    for step in ["figure-7.5", "figure-8.6", "snapshot", "membership.3"] {
        let Some(mut tab) = Tab::open_with(&format!("#tour={step}"), 390, 750) else { return };
        tab.draw();
        let small: Vec<String> = tab.get(
            "[...document.querySelectorAll('main *')].filter((one) => !one.children.length && one.textContent \
             && one.checkVisibility() && parseFloat(getComputedStyle(one).fontSize) < 10).map((one) => one.textContent)",
        );
        assert_eq!(small, [""; 0], "{step}");
    }
}

/// A user of voice control says what the page shows.
#[test]
fn name_of_a_server_is_its_visible_text() {
    let Some(mut tab) = Tab::open("#tour=failover.5") else { return };
    tab.draw();
    let names: Vec<Value> = tab.accessibility().into_iter().map(|mut node| node["name"]["value"].take()).collect();
    assert!(names.contains(&"S5 term 2 candidate".into()), "{names:?}");
}

#[test]
fn invitation_to_the_tour_stays_in_sight() {
    let Some(mut tab) = Tab::open_with("", 800, 580) else { return };
    let place = tab.middle("#start-tour");
    tab.run("raft.player.act({act: 'clients', count: 2, every_us: 100000});");
    tab.seek(3_000_000);
    let seen: String = tab.get(&format!("document.elementFromPoint({}, {}).textContent", place.0, place.1));
    assert_eq!(seen, "Start the tour");
}

#[test]
fn projector_gets_large_type_and_clear_entries() {
    let Some(mut tab) = Tab::open_with("#tour=partition.2", 1920, 1080) else { return };
    tab.draw();
    tab.run("window.style = (selector) => getComputedStyle(document.querySelector(selector));");
    for (selector, least) in [("#tour .told", 30.0), ("#logs .entry b", 24.0), ("#logs .entry span", 22.0)] {
        let size: f64 = tab.get(&format!("parseFloat(style('{selector}').fontSize)"));
        assert!(size >= least, "{selector}: {size} px");
    }
    // The text marks entries that are not committed. They must look like it.
    let look = |tab: &mut Tab, selector: &str| -> (String, String, String) {
        tab.get(&format!(
            "(({{backgroundColor: a, borderTopStyle: b, outlineStyle: c}}) => [a, b, c])(style('{selector} > div'))"
        ))
    };
    let marked = look(&mut tab, "#logs [data-marked]");
    let committed = look(&mut tab, "#logs [data-committed=true]");
    assert_eq!((&*marked.1, &*marked.2, &*committed.1), ("dashed", "none", "solid"));
    assert_eq!((&*marked.0, &*committed.0), ("rgb(205, 225, 248)", "rgb(31, 90, 158)"));
    assert_eq!((tab.count("[data-wall]"), tab.count("[data-link]")), (1, 0), "a partition is one wall");
    tab.go_to("#tour=figure-7.3");
    let colours: u64 =
        tab.get("new Set([...document.querySelectorAll('#logs .entry > div')].map((one) => getComputedStyle(one).borderTopColor)).size");
    assert_eq!(colours, 8, "each term of Figure 7 has its own colour");
}
