use proptest::prelude::*;

use super::*;

/// Writes a history, one revision at a time.
#[derive(Default)]
struct Writer {
    bursts: Bursts,
    revision: u64,
    second: i64,
}

impl Writer {
    fn change(&mut self, is_deletion: bool, keys: impl IntoIterator<Item = String>) -> u64 {
        self.revision += 1;
        let time = Timestamp::from_second(1_800_000_000 + self.second).ok();
        for key in keys {
            let (key, mod_revision) = (key.into_bytes(), self.revision);
            let record = Record { key, mod_revision, version: 2, is_deletion, ..Record::default() };
            self.bursts.add(record, time);
        }
        self.revision
    }

    /// Each second has twenty writes and two deletions.
    fn routine(&mut self, seconds: i64) {
        for _ in 0..seconds {
            self.second += 1;
            for index in 0..22 {
                self.change(index >= 20, [format!("/apisix/nodes/{index}")]);
            }
        }
    }

    fn lines(self) -> Vec<([u64; 2], u64, u64, String)> {
        let all = self.bursts.finish().into_iter();
        all.map(|it| (it.revisions, it.changed, it.deleted, it.prefix())).collect()
    }
}

#[test]
fn a_range_deletion_is_one_line_whatever_is_below_its_prefix() {
    for prefix in ["/apisix/routes/", "/apisix/nodes/"] {
        let mut writer = Writer::default();
        writer.routine(60);
        let revision = writer.change(true, (0..300).map(|it| format!("{prefix}{}/{it}", it % 7)));
        writer.routine(60);
        let expected = [
            ([1, 2639], 2400, 0, "/apisix/nodes/".to_owned()),
            ([21, 2641], 0, 240, "/apisix/nodes/".to_owned()),
            ([revision; 2], 0, 300, prefix.to_owned()),
        ];
        assert_eq!(writer.lines(), expected);
    }
}

#[test]
fn keys_that_are_deleted_one_by_one_are_one_burst() {
    let shapes = [("/q/", "/q/#"), ("/users/", "/users/#/profile"), ("user:", "user:#")];
    for (prefix, shape) in shapes {
        let (mut writer, mut revisions) = (Writer::default(), Vec::new());
        writer.routine(60);
        for index in 0..150 {
            writer.routine((index % 22 == 3).into());
            revisions.push(writer.change(true, [shape.replace('#', &index.to_string())]));
        }
        writer.routine(60);
        let lines = writer.lines();
        assert_eq!(lines[2..], [([revisions[0], revisions[149]], 0, 150, prefix.to_owned())]);
    }
}

#[test]
fn a_mass_change_stands_out_in_a_folder_that_is_always_written() {
    let mut writer = Writer::default();
    writer.routine(60);
    writer.second += 1;
    let revisions: Vec<_> =
        (0..500).map(|it| writer.change(false, [format!("/apisix/nodes/{it}")])).collect();
    writer.routine(60);
    let lines = writer.lines();
    assert_eq!(lines[2..], [([revisions[0], revisions[499]], 500, 0, "/apisix/nodes/".into())]);
}

#[test]
fn a_mass_deletion_stands_out_if_each_key_has_a_folder_of_its_own() {
    let (mut writer, mut revisions) = (Writer::default(), Vec::new());
    for step in 0..80 {
        writer.second = step / 2;
        writer.change(true, [format!("/users/{}/session", step * 7)]);
        if step == 40 {
            revisions =
                (0..300).map(|it| writer.change(true, [format!("/users/{it}/profile")])).collect();
        }
    }
    let lines = writer.lines();
    // The routine deletions of that second are part of it.
    assert!(
        lines.contains(&([revisions[0] - 1, revisions[299] + 1], 0, 302, "/users/".into())),
        "{lines:?}"
    );
}

#[test]
fn keys_without_folders_are_told_apart_by_their_first_word() {
    let mut writer = Writer::default();
    for start in ["cfg.", "flag"] {
        writer.change(true, (0..40).map(|it| format!("{start}{it}")));
    }
    assert_eq!(writer.lines(), [([1, 1], 0, 40, "cfg.".into()), ([2, 2], 0, 40, "flag".into())]);
}

#[test]
fn a_pause_separates_two_deletions_in_one_folder() {
    let mut writer = Writer::default();
    writer.change(true, ["/q/a".to_owned()]);
    writer.second += 60;
    writer.change(true, ["/q/b".to_owned(), "/q/c".to_owned()]);
    assert_eq!(writer.lines(), [([1, 1], 0, 1, "/q/a".into()), ([2, 2], 0, 2, "/q/".into())]);
}

#[test]
fn a_day_of_sparse_deletions_neither_hides_nor_lengthens_a_burst() {
    let (mut writer, mut burst) = (Writer::default(), Vec::new());
    for minute in 0..1440 {
        writer.second = minute * 60;
        writer.change(true, [format!("/jobs/{minute}/lock")]);
        writer.second += 30;
        if minute == 700 {
            burst = (0..90).map(|it| writer.change(true, [format!("/jobs/{it}/spec")])).collect();
        }
    }
    let lines = writer.lines();
    assert!(lines.len() <= SHOWN, "{lines:?}");
    assert!(lines.contains(&([burst[0], burst[89]], 0, 90, "/jobs/".into())), "{lines:?}");
}

#[test]
fn the_largest_folder_is_named_among_thousands() {
    let mut counts = ByFolder::default();
    for index in 0..20_000 {
        counts.count(format!("/a/{index}/key").into(), Kind::Changed);
        if index == 9_000 {
            (0..400).for_each(|it| counts.count(format!("/z/routes/{it}").into(), Kind::Created));
        }
    }
    let rows: Vec<_> = counts.finish(15).iter().map(|it| (it.prefix(), it.count())).collect();
    assert_eq!(rows, [("/a/".to_owned(), 20_000), ("/z/routes/".to_owned(), 400)]);
}

proptest! {
    #[test]
    fn every_change_is_counted_once_and_lies_in_a_burst(
        history in prop::collection::vec(
            (any::<bool>(), -2..40_i64, prop::collection::vec("[ab/:]{1,6}", 1..14)),
            0..200,
        ),
    ) {
        let mut writer = Writer::default();
        for (is_deletion, pause, keys) in &history {
            writer.second += pause;
            writer.change(*is_deletion, keys.clone());
        }
        let bursts = writer.bursts.finish();
        prop_assert!(bursts.len() <= 6 * SHOWN);
        let changes = history.iter().map(|(.., keys)| keys.len() as u64).sum::<u64>();
        prop_assert_eq!(bursts.iter().map(Burst::count).sum::<u64>(), changes);
        for ((is_deletion, _, keys), revision) in history.iter().zip(1..) {
            for key in keys {
                let has_change = |burst: &Burst| {
                    (burst.revisions[0]..=burst.revisions[1]).contains(&revision)
                        && (burst.deleted > 0) == *is_deletion
                        && key.starts_with(&burst.prefix())
                        && (!burst.is_key || *key == burst.prefix())
                };
                prop_assert!(bursts.iter().any(has_change), "{} in {:?}", key, bursts);
            }
        }
    }
}
