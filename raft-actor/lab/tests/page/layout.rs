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
