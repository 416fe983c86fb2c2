//! Whatever is taken out of a stored log, exchanged or damaged is refused.

use super::*;

/// Exchanges entries of a piece. Its head and tail stay, and its digest is right again.
fn forge(piece: &Stored, change: impl FnOnce(&mut Vec<Bytes>)) -> Stored {
    let (mut message, mut fields) = (piece.raw.clone(), Vec::new());
    while let Some((field, value)) = wire::next(&mut message).unwrap() {
        let wire::Value::Bytes(body) = value else { panic!("no such field") };
        fields.push((field, body));
    }
    let of =
        |wanted| fields.iter().filter(move |(field, _)| *field == wanted).map(|(_, body)| body);
    let mut entries: Vec<_> = of(2).cloned().collect();
    change(&mut entries);
    let mut raw = Vec::new();
    of(1).for_each(|head| wire::put_bytes(&mut raw, 1, head));
    for entry in &entries {
        wire::put_bytes(&mut raw, 2, entry);
    }
    of(3).for_each(|tail| wire::put_bytes(&mut raw, 3, tail));
    let digest = Digest::of(&raw);
    wire::put_bytes(&mut raw, 4, digest.as_bytes());
    Stored { raw: raw.into(), ..piece.clone() }
}

/// Changes the rows of the first entry.
fn with_rows(entries: &mut [Bytes], change: impl FnOnce(&mut Vec<Row>)) {
    let Some(Entry::Change(mut first)) = Entry::decode(entries[0].clone()).unwrap() else {
        panic!("a change comes first")
    };
    change(&mut first.rows);
    entries[0] = Entry::Change(first).encode().into();
}

fn refused(pieces: &[Stored], until: u64) -> String {
    read(pieces, 100, until).unwrap_err().to_string()
}

proptest! {
    #[test]
    fn whatever_is_missing_or_exchanged_is_refused(
        all in vec(vec(vec(any::<u8>(), 1..6), 2..4), 7..12), at in any::<Index>(),
    ) {
        let until = 100 + all.len() as u64;
        let pieces = write(run(1), 100, &all, 3);
        let at = at.index(pieces.len() - 1);
        let with = |piece: Stored| {
            let mut pieces = pieces.clone();
            pieces[at] = piece;
            refused(&pieces, until)
        };
        let mut fewer = pieces.clone();
        fewer.remove(at);
        prop_assert!(refused(&fewer, until).contains("has no revisions"));
        let mut turned = pieces.clone();
        turned.swap(at, at + 1);
        prop_assert!(refused(&turned, until).contains("has no revisions"));
        let lost = with(forge(&pieces[at], |entries| drop(entries.remove(1))));
        prop_assert!(lost.contains("instead of"), "{}", lost);
        let lost = with(forge(&pieces[at], |entries| entries.swap(0, 1)));
        prop_assert!(lost.contains("instead of"), "{}", lost);
        let lost = with(forge(&pieces[at], |entries| with_rows(entries, |rows| drop(rows.pop()))));
        prop_assert!(lost.contains("changes are missing"), "{}", lost);
        if all[at * 3][0] != all[at * 3][1] {
            let lost = with(forge(&pieces[at], |entries| with_rows(entries, |rows| rows.swap(0, 1))));
            prop_assert!(lost.contains("not those that were written"), "{}", lost);
        }
        // Another run with the very same changes.
        let lost = with(write(run(2), 100, &all, 3)[at].clone());
        prop_assert!(lost.contains("different timeline"), "{}", lost);
    }

    #[test]
    fn a_piece_with_another_byte_or_end_is_refused(
        all in revisions(), at in any::<Index>(), bit in 0..8_u32, cut in any::<bool>(),
    ) {
        let [piece] = write(run(1), 100, &all, 20).try_into().unwrap();
        let mut raw = piece.raw.to_vec();
        let at = at.index(raw.len());
        if cut { raw.truncate(at) } else { raw[at] ^= 1 << bit }
        let text = refused(&[Stored { raw: raw.into(), ..piece }], 100 + all.len() as u64);
        prop_assert!(text.contains("of the change log"), "{}", text);
    }

    #[test]
    fn any_bytes_are_read_to_an_end(raw in vec(any::<u8>(), 0..200), is_packed in any::<bool>()) {
        let name = PieceName { first: 1, last: 9, time: time(0) };
        let bytes = std::io::Cursor::new(if is_packed { gzip(&raw) } else { raw });
        let opened = [Ok(Opened { run: run(1), name, bytes })];
        prop_assert!(Reader::new(opened.into_iter(), 0, None, 9).last().unwrap().is_err());
    }
}

#[test]
fn a_length_that_would_need_much_memory_is_refused_before_it_is_read() {
    let [piece] = write(run(1), 100, &vec![vec![vec![1]]], 1).try_into().unwrap();
    let many = forge(&piece, |entries| {
        let (mut body, mut entry) = (Vec::new(), Vec::new());
        (0..100_000).for_each(|_| wire::put_bytes(&mut body, 2, b""));
        wire::put_bytes(&mut entry, 1, &body);
        entries[0] = entry.into();
    });
    assert!(refused(&[many], 101).contains("more rows than"));
    let long = [0x12, 0xff, 0xff, 0xff, 0xff, 0x0f];
    let head = 2 + usize::from(piece.raw[1]);
    let raw = [&piece.raw[..head], &long[..]].concat();
    assert!(refused(&[Stored { raw: raw.into(), ..piece }], 101).contains("larger than"));
}

#[test]
fn fields_of_later_versions_are_passed_over() {
    let all: Revisions = vec![vec![vec![1]]; 3];
    let [piece] = write(run(1), 100, &all, 3).try_into().unwrap();
    let more = forge(&piece, |entries| {
        for entry in &mut *entries {
            let mut more = entry.to_vec();
            wire::put_number(&mut more, 9, 7);
            *entry = more.into();
        }
        let mut later = Vec::new();
        wire::put_bytes(&mut later, 5, b"of a later version");
        entries.insert(1, later.into());
    });
    // Between the tail and the digest, too.
    let mut raw = more.raw[..more.raw.len() - 34].to_vec();
    wire::put_bytes(&mut raw, 7, &[0; 500]);
    wire::put_fixed(&mut raw, 8, 7);
    let digest = Digest::of(&raw);
    wire::put_bytes(&mut raw, 4, digest.as_bytes());
    let more = Stored { raw: raw.clone().into(), ..more };
    assert_eq!(
        read(&[more], 100, 103).unwrap(),
        read(std::slice::from_ref(&piece), 100, 103).unwrap()
    );
    wire::put_number(&mut raw, 9, 1);
    let text = refused(&[Stored { raw: raw.into(), ..piece }], 103);
    assert!(text.contains("it has trailing data"), "{text}");
}

#[test]
fn a_later_format_and_a_piece_under_another_name_are_refused() {
    let [piece] = write(run(1), 100, &vec![vec![vec![1]]], 1).try_into().unwrap();
    let mut raw = piece.raw.to_vec();
    assert_eq!(raw[2..4], [0x08, 1]);
    raw[3] = 2;
    let error = read(&[Stored { raw: raw.into(), ..piece.clone() }], 100, 101).unwrap_err();
    assert!(error.reason() == "UnknownFormat" && error.to_string().contains("newer version"));
    let other = Stored { run: run(2), ..piece.clone() };
    assert!(refused(&[other], 101).contains("name belongs to another piece"));
    let name = PieceName { last: 102, ..piece.name };
    assert!(refused(&[Stored { name, ..piece }], 101).contains("changes are missing"));
}
