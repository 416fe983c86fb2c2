//! Rules for the text of scenarios.

use std::collections::BTreeMap;

use ::tests::localkube::workspace;

use super::features;
use super::sources::Sources;

/// Whether the text calls `Sandbox::feature` with this name.
fn has_step(text: &str, feature: &str) -> bool {
    let name = format!("{feature:?},");
    text.split(".feature(").skip(1).any(|call| call.trim_start().starts_with(&name))
}

/// The lines of code with a name such as `kv-0000`.
fn lines_with_member_names(text: &str) -> impl Iterator<Item = &str> {
    let begins_with_number = |rest: &str| {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        digits == 4 && rest.starts_with("00")
    };
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    code.filter(move |line| line.split('-').skip(1).any(begins_with_number))
}

#[test]
fn a_scenario_that_shows_several_features_has_a_step_for_each() {
    let sources = Sources::read(&workspace()).unwrap();
    let texts: BTreeMap<String, &str> = sources.scenario_modules().collect();
    let mut shown = BTreeMap::<String, Vec<String>>::new();
    for (feature, scenario) in
        features::read(&workspace()).unwrap().into_iter().flat_map(|it| it.features)
    {
        shown.entry(scenario).or_default().push(feature);
    }
    shown.retain(|_, features| features.len() > 1);
    assert!(shown.len() > 5, "only {} shared scenarios were found", shown.len());
    for (scenario, features) in &mut shown {
        let (module, _) = scenario.rsplit_once("::").unwrap();
        features.retain(|feature| !has_step(texts[module], feature));
    }
    shown.retain(|_, features| !features.is_empty());
    assert!(shown.is_empty(), "call `sandbox.feature` for each of these: {shown:#?}");
}

/// An operator that stops after it has reserved a member's number skips that number.
#[test]
fn no_scenario_guesses_the_name_of_a_member() {
    let sources = Sources::read(&workspace()).unwrap();
    let mut guesses = Vec::new();
    for (module, text) in sources.scenario_modules() {
        guesses
            .extend(lines_with_member_names(text).map(|line| format!("{module}: {}", line.trim())));
    }
    assert!(guesses.is_empty(), "read these names from the status: {guesses:#?}");
}

#[test]
fn steps_and_names_are_recognized() {
    let text = "sandbox\n    .feature(\n        \"pause\",\n        step())";
    assert!(has_step(text, "pause") && !has_step(text, "pa") && !has_step("\"pause\",", "pause"));
    let text = "kv-0000\n{name}-0012-data\n// kv-0000\n2026-01-04\nkv-00000001";
    assert_eq!(lines_with_member_names(text).collect::<Vec<_>>(), ["kv-0000", "{name}-0012-data"]);
}
