//! `resolve` records an answer only for the question that it has shown.

use std::process::Stdio;

use api::names::annotations::{DELETION_PROTECTION, SOURCE_STOPPED, START_EMPTY};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

use crate::{Mock, Quirk};

const PLUGIN: &str = env!("CARGO_BIN_EXE_kubectl-etcd");
const CLUSTER: &str = "/clusters/kv";
/// Only a patch has this in its target.
const PATCH: &str = "fieldManager=etcd-admin";
const PROMPT: &str = "press Enter to change nothing: ";
const QUESTION: &str = "/status/records/questions/0";

#[tokio::test]
async fn without_a_terminal_the_question_is_printed_and_the_choice_must_be_passed() {
    let mock = serving(&waiting()).await;
    let (code, output) = mock.run("resolve kv").await;
    assert_eq!(code, 1, "{output}");
    for words in [
        r"Waiting: the old cluster may be running\u{1b}[2J",
        "  start-empty\n    Effect:    starts without data\n    Gives up:  all backups\n",
        "`kubectl etcd --context far -n shop resolve kv CHOICE`",
    ] {
        assert!(output.contains(words), "{output}");
    }
    let (code, output) = mock.run("resolve kv start").await;
    assert!(code == 1 && output.contains("choose source-stopped or start-empty"), "{output}");
    assert!(!output.contains('\u{1b}'), "{output}");
    let (code, output) = mock.run("resolve kv -o json 2>/dev/null").await;
    let questions = &waiting()["status"]["records"]["questions"];
    assert_eq!((code, parsed(&output)), (1, json!({"questions": questions, "recorded": null})));
    assert!(patches(&mock).is_empty(), "{}", mock.seen());

    let (code, output) = mock.run("resolve kv start-empty").await;
    assert!(code == 0 && output.starts_with("Recorded start-empty for Cluster kv.\n"), "{output}");
    assert!(output.contains("all backups") && output.ends_with("-n shop status kv`\n"), "{output}");
    assert_eq!(patches(&mock), [patch("7", START_EMPTY)]);
    let (code, output) = mock.run("resolve kv start-empty -o json 2>/dev/null").await;
    assert_eq!((code, &parsed(&output)["recorded"]), (0, &questions[0]["choices"][1]));
}

#[tokio::test]
#[ignore = "needs script"]
async fn on_a_terminal_only_the_name_of_a_choice_is_an_answer() {
    let mock = serving(&waiting()).await;
    for (typed, words) in [("\n", "no choice"), ("\u{4}", "no choice"), ("y\n", "not offered")] {
        let (code, screen) = asked(&mock, &waiting(), typed).await;
        assert!(code == 1 && screen.contains(words), "{screen}");
    }
    assert!(patches(&mock).is_empty(), "{}", mock.seen());
    let (code, screen) = asked(&mock, &waiting(), "source-stopped\n").await;
    assert!(code == 0 && screen.contains("Recorded source-stopped"), "{screen}");
    assert_eq!(patches(&mock), [patch("7", SOURCE_STOPPED)]);
}

#[tokio::test]
#[ignore = "needs script"]
async fn a_question_that_changes_while_it_is_asked_is_not_answered() {
    for (pointer, value, words) in [
        (format!("{QUESTION}/id"), json!("next"), "the question has changed"),
        (format!("{QUESTION}/choices/1/givesUp"), json!("more"), "the question has changed"),
        ("/status/records/questions".to_owned(), json!([]), "the question has changed"),
        ("/metadata/uid".to_owned(), json!("next"), "deleted and created again"),
        ("/metadata/generation".to_owned(), json!(3), "has not seen the current spec"),
        ("/metadata/annotations".to_owned(), json!({SOURCE_STOPPED: "u"}), "someone else"),
    ] {
        let mock = serving(&waiting()).await;
        let (code, screen) = asked(&mock, &waiting_with(&pointer, value), "start-empty\n").await;
        assert!(code == 1 && screen.contains(words), "{pointer}: {screen}");
        assert!(patches(&mock).is_empty(), "{pointer}: {}", mock.seen());
    }
}

#[tokio::test]
async fn a_conflict_is_retried_only_while_the_question_is_the_same() {
    let conflict = json!({"code": 409, "reason": "Conflict"});
    for (pointer, exit, versions) in [
        ("/metadata/resourceVersion".to_owned(), 0, vec!["7", "8"]),
        (format!("{QUESTION}/id"), 1, vec!["7"]),
    ] {
        let mock = serving(&waiting_with(&pointer, json!("8"))).await;
        // One read is shown, and one precedes the patch.
        mock.prepare_once(CLUSTER, 200, &waiting());
        mock.prepare_once(CLUSTER, 200, &waiting());
        mock.prepare_once(PATCH, 409, &conflict);
        let (code, output) = mock.run("resolve kv start-empty").await;
        let expected: Vec<_> = versions.iter().map(|it| patch(it, START_EMPTY)).collect();
        assert_eq!((code, patches(&mock)), (exit, expected), "{output}");
    }
    let mock = serving(&waiting()).await;
    mock.prepare(PATCH, 409, &conflict);
    let (code, output) = mock.run("resolve kv start-empty").await;
    assert!(code == 1 && output.contains("kept changing"), "{output}");
}

#[tokio::test]
async fn an_outdated_status_and_annotations_that_are_not_answers_are_refused() {
    let annotations = format!("{QUESTION}/choices/1/annotations");
    for (pointer, value, words) in [
        ("/status/observedGeneration", json!(1), "has not seen the current spec"),
        (
            annotations.as_str(),
            json!({START_EMPTY: "u", DELETION_PROTECTION: "false"}),
            "does not know",
        ),
        (annotations.as_str(), json!({"example.com/start-empty": "u"}), "does not know"),
        (annotations.as_str(), json!({}), "does not know"),
    ] {
        let mock = serving(&waiting_with(pointer, value)).await;
        let (code, output) = mock.run("resolve kv start-empty").await;
        assert!(code == 1 && output.contains(words), "{output}");
        assert!(patches(&mock).is_empty(), "{}", mock.seen());
    }
}

#[tokio::test]
async fn without_a_question_nothing_is_recorded() {
    let status = json!({
        "phase": "QuorumLost", "observedGeneration": 2, "records": {"readsNodes": true},
    });
    let mock = serving(&waiting_with("/status", status)).await;
    for (line, exit) in [("resolve kv", 0), ("resolve kv recover", 1)] {
        let (code, output) = mock.run(line).await;
        assert_eq!(code, exit, "{output}");
        for words in ["has no question", "status kv`", "other problem"] {
            assert!(output.contains(words), "{output}");
        }
    }
    assert!(patches(&mock).is_empty(), "{}", mock.seen());
}

#[tokio::test]
async fn the_offered_choices_are_completed() {
    let mock = serving(&waiting()).await;
    let link = mock.folder.path().join("kubectl_complete-etcd");
    std::os::unix::fs::symlink(PLUGIN, &link).unwrap();
    let mut complete = Command::new(link);
    complete.env_clear().env("KUBECONFIG", "config").current_dir(mock.folder.path());
    complete.args(["resolve", "-n", "shop", "kv", "st"]);
    let output = testbed::within("the completion", complete.output()).await.unwrap();
    assert_eq!(String::from_utf8(output.stdout).unwrap(), "start-empty\n:4\n");
}

fn waiting() -> Value {
    let choices = json!([
        {"name": "source-stopped", "effect": "restores now", "givesUp": "the wait", "annotations": {SOURCE_STOPPED: "u"}},
        {"name": "start-empty", "effect": "starts without data", "givesUp": "all backups", "annotations": {START_EMPTY: "u"}},
    ]);
    let problem = "the old cluster may be running\u{1b}[2J";
    let question =
        json!({"id": "first", "reason": "Waiting", "problem": problem, "choices": choices});
    json!({
        "metadata": {"name": "kv", "uid": "u", "generation": 2, "resourceVersion": "7", "annotations": {}},
        "spec": {"size": 1},
        "status": {"observedGeneration": 2, "records": {"questions": [question]}},
    })
}

fn waiting_with(pointer: &str, value: Value) -> Value {
    let mut cluster = waiting();
    *cluster.pointer_mut(pointer).unwrap() = value;
    cluster
}

async fn serving(cluster: &Value) -> Mock {
    let mock = Mock::start(Quirk::None).await;
    mock.prepare(CLUSTER, 200, cluster);
    mock
}

fn parsed(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

fn patch(version: &str, annotation: &str) -> Value {
    json!({"metadata": {"resourceVersion": version, "annotations": {annotation: "u"}}})
}

fn patches(mock: &Mock) -> Vec<Value> {
    let seen = mock.seen();
    let requests = seen.lines().filter_map(|line| line.split_once(' '));
    requests.filter(|(target, _)| target.contains(PATCH)).map(|(_, body)| parsed(body)).collect()
}

/// Runs `resolve` on a terminal. Once it asks, the Cluster becomes `next`, and the user types. Returns the exit code
/// and the screen.
async fn asked(mock: &Mock, next: &Value, typed: &str) -> (i32, String) {
    let mut script = Command::new("script");
    script.args(["-qec", &format!("'{PLUGIN}' resolve kv"), "/dev/null"]);
    script.env_clear().env("KUBECONFIG", "config").current_dir(mock.folder.path());
    script.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut child = script.spawn().unwrap();
    let (mut keyboard, mut terminal) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
    let session = async {
        let mut screen = Vec::new();
        while !screen.ends_with(PROMPT.as_bytes()) {
            let byte = terminal.read_u8().await;
            assert!(byte.is_ok(), "it has not asked: {}", String::from_utf8_lossy(&screen));
            screen.extend(byte);
        }
        mock.prepare(CLUSTER, 200, next);
        keyboard.write_all(typed.as_bytes()).await.unwrap();
        terminal.read_to_end(&mut screen).await.unwrap();
        (child.wait().await.unwrap().code().unwrap(), String::from_utf8(screen).unwrap())
    };
    testbed::within("the question and its answer", session).await
}
