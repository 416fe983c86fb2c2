use super::*;

const PATH: &str = "v1/shop/kv/uid/snapshots/20261122T164906Z/data.db.gz.age";

fn keys(text: &str) -> Keys {
    Keys::parse("key.txt", text.as_bytes()).unwrap()
}

fn encrypted(keys: &Keys, plain: &[u8]) -> Vec<u8> {
    keys.encrypt(keys.current().unwrap(), PATH, plain).unwrap()
}

fn identity(text: &str) -> age::x25519::Identity {
    text.trim().parse().unwrap()
}

#[test]
fn the_last_key_writes_and_all_keys_read() {
    let [old, new] = [Keys::generate(), Keys::generate()];
    let both = keys(&format!("{old}{new}"));
    assert_eq!(both.current(), keys(&new).current());
    assert_eq!(both.decrypt(PATH, &encrypted(&keys(&old), b"old")).unwrap(), b"old");
    let missing = keys(&old).decrypt(PATH, &encrypted(&both, b"new")).unwrap_err();
    assert!(matches!(missing, OpenError::KeyMissing(id) if Some(id) == both.current()));
}

#[test]
fn a_file_that_is_written_in_pieces_is_read_whole() {
    let keys = keys(&Keys::generate());
    for size in [0, 1, 65_535, 65_536, 65_537, 200_000] {
        let plain: Vec<u8> = (0..=250).cycle().take(size).collect();
        let mut encryptor = keys.encryptor(keys.current().unwrap(), PATH).unwrap();
        let mut stored: Vec<u8> =
            plain.chunks(30_000).flat_map(|some| encryptor.push(some).unwrap()).collect();
        stored.extend(encryptor.finish().unwrap());
        assert_eq!(keys.decrypt(PATH, &stored).unwrap(), plain);
    }
}

#[test]
fn every_changed_or_missing_byte_counts_as_damage_and_not_as_a_missing_key() {
    let keys = keys(&Keys::generate());
    let stored = encrypted(&keys, b"a secret");
    for place in 0..stored.len() {
        let mut changed = stored.clone();
        changed[place] ^= 1;
        for bad in [&changed[..], &stored[..place]] {
            let read = keys.decrypt(PATH, bad);
            assert!(matches!(read, Err(OpenError::NotAuthentic)), "byte {place}: {read:?}");
        }
    }
}

#[test]
fn a_file_is_refused_at_another_path_or_if_it_was_made_with_the_public_key() {
    let text = Keys::generate();
    let keys = keys(&text);
    let moved = keys.decrypt("v1/shop/other", &encrypted(&keys, b"a secret"));
    assert!(matches!(moved, Err(OpenError::NotAuthentic)));
    let forged = age::encrypt(&identity(&text).to_public(), b"forged").unwrap();
    assert!(matches!(keys.decrypt(PATH, &forged), Err(OpenError::NotAuthentic)));
}

#[test]
fn an_endless_header_is_refused() {
    let start = &b"age-encryption.org/v1\n-> X25519 "[..];
    let endless = std::io::Read::chain(start, std::io::repeat(b'A'));
    let opened = keys(&Keys::generate()).decryptor(PATH, endless).map(drop);
    assert!(matches!(opened, Err(OpenError::NotAuthentic)));
}

#[test]
fn any_escrow_key_gives_the_whole_key_file() {
    let offline = [Keys::generate(), Keys::generate()].map(|text| identity(&text));
    let escrow = offline.iter().map(|key| key.to_public().to_string().parse().unwrap()).collect();
    let own = keys(&(Keys::generate() + &Keys::generate())).with_escrow(escrow).unwrap();
    for key in &offline {
        let file = age::decrypt(key, &own.escrowed().unwrap()).unwrap();
        assert!(Keys::parse("key.txt", &file).unwrap().ids().eq(own.ids()));
    }
}

#[test]
fn a_key_file_from_windows_works() {
    let key = Keys::generate();
    let text = format!("\u{feff}# created: today\n\n{key}").replace('\n', "\r\n");
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes(), &utf16] {
        assert_eq!(Keys::parse("key.txt", bytes).unwrap().current(), keys(&key).current());
    }
}

#[test]
fn bad_input_gets_one_sentence_that_contains_no_key() {
    let key = Keys::generate();
    let public = identity(&key).to_public().to_string();
    for (text, expected) in [
        ("", "key.txt contains no key; `age-keygen` creates one"),
        (&public, "key.txt has a public key in line 1; use the secret key"),
        (&format!("# cut\n{}", &key[..60]), "key.txt has no valid key in line 2"),
        ("age-encryption.org/v1\n", "key.txt is encrypted"),
        ("-----BEGIN OPENSSH PRIVATE KEY-----", "key.txt has an SSH key in line 1"),
        ("ssh-ed25519 AAAA", "key.txt has an SSH key in line 1"),
        ("-----BEGIN RSA PRIVATE KEY-----", "key.txt has an SSH, TLS or PGP key"),
        (&"#".repeat(70_000), "key.txt is larger than 64 KiB"),
    ] {
        let error = Keys::parse("key.txt", text.as_bytes()).unwrap_err().to_string();
        assert!(error.starts_with(expected) && !error.contains(&key[20..40]), "{error}");
    }
    for (text, expected) in [
        (&key[..], "an escrow recipient is a secret key"),
        ("age1pq1abc", "post-quantum"),
        (&public[..40], "invalid escrow recipient"),
    ] {
        let error = text.parse::<Escrow>().unwrap_err().to_string();
        assert!(error.starts_with(expected) && !error.contains(&key[20..40]), "{error}");
    }
    let error = Keys::read(key.trim().as_ref()).unwrap_err().to_string();
    assert!(!error.contains(&key[20..40]), "{error}");
    assert!(!format!("{:?}", keys(&key)).contains(&key[20..40]));
}

#[test]
fn no_key_is_lost_in_a_comment_that_ends_with_a_carriage_return() {
    let old = format!("# created: today\n{}", Keys::generate()).replace('\n', "\r");
    assert_eq!(keys(&old).ids().count(), 1);
    assert_eq!(keys(&format!("{old}\n{}", Keys::generate())).ids().count(), 2);
}
