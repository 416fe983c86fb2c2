use proptest::prelude::*;

use super::*;

const GOOD: &str = "[default]\naws_access_key_id = plum\naws_secret_access_key = quince/+=\n";

fn read(text: &str) -> AwsFile {
    AwsFile::read("credentials", text.as_bytes()).unwrap()
}

fn keys(text: &str) -> Option<[String; 2]> {
    let file = read(text);
    file.check_key_pair("default").unwrap();
    let get = |name| file.get("default", name).unwrap().map(str::to_owned);
    Some([get("aws_access_key_id")?, get("aws_secret_access_key")?])
}

fn refused(text: &str) -> String {
    let file = AwsFile::read("credentials", text.as_bytes());
    file.and_then(|file| file.check_key_pair("default")).unwrap_err().to_string()
}

#[test]
fn keys_are_read_however_people_write_them() {
    let good = keys(GOOD).unwrap();
    assert_eq!(good, ["plum", "quince/+="]);
    for text in [
        "[default]\r\naws_access_key_id=plum\r\naws_secret_access_key=quince/+=\r\n",
        "\u{FEFF}[default]\naws_access_key_id = \"plum\"\naws_secret_access_key = 'quince/+='",
        "# mine\n\n[default] ; too\nAWS_ACCESS_KEY_ID: plum  # new\nAWS_SECRET_ACCESS_KEY: quince/+=",
        "  [default]\n  aws_access_key_id = plum\n  aws_secret_access_key = quince/+=\n",
        "[default]\naws_access_key_id = plum\n    aws_secret_access_key = quince/+=\n",
        "[default]\naws_access_key_id = old\n[default]\naws_access_key_id = plum\n\
         aws_secret_access_key = quince/+=\n",
    ] {
        assert_eq!(keys(text).as_ref(), Some(&good), "{text}");
        assert_eq!(keys(&read(text).to_text()).as_ref(), Some(&good), "{text}");
    }
    let session = format!("{GOOD}aws_session_token = fig==\n");
    assert_eq!(read(&session).get("default", "aws_session_token"), Ok(Some("fig==")));
    assert!(refused(&session.replace("fig", "f g")).contains("line 4: aws_session_token"));
    assert_eq!(keys(""), None);
    assert_eq!(keys("[other]\naws_access_key_id = plum\n"), None);
}

#[test]
fn a_profile_without_credentials_is_reported_with_the_line_that_was_meant_to_have_them() {
    let refused = |text: &str| read(text).check_keys_of("default").unwrap_err().to_string();
    for (text, said) in [
        (
            "[default]\nexport AWS_ACCESS_KEY_ID=plum\n",
            "credentials, line 2: export aws_access_key_id is not an AWS setting; set aws_access_key_id = …",
        ),
        (
            "[default]\naws_access_key = plum\n",
            "credentials, line 2: aws_access_key is not an AWS setting",
        ),
        (
            "[profile default]\naws_access_key_id = plum\n",
            "credentials, line 2 is under [profile default]; use [default] in this file",
        ),
    ] {
        let refused = refused(text);
        assert!(refused.starts_with(said) && !refused.contains("plum"), "{refused}");
    }
    for text in ["", "[default]\nregion = eu\n", "[other]\naws_access_key = plum\n"] {
        assert_eq!(read(text).check_keys_of("default"), Ok(()), "{text}");
    }
}

#[test]
fn what_cannot_be_used_is_reported_with_its_line_and_without_its_value() {
    for (text, said) in [
        ("aws_access_key_id = plum", "credentials, line 1 is outside any profile; put [default]"),
        ("{\"accessKeyId\": \"plum\"}", "credentials, line 1 is JSON"),
        (
            "[\0d\0]\0",
            "credentials cannot be read: it is binary, or UTF-16 without a byte order mark",
        ),
        ("\n[default\n", "credentials, line 2: the profile name has no closing ]"),
        ("[default]\nplum", "credentials, line 2 is not a setting; use the form NAME = VALUE"),
        ("[default]\n= plum", "credentials, line 2 is not a setting"),
        (
            "[default]\naws_access_key_id = plum",
            "credentials, line 2: aws_access_key_id is set but aws_secret_access_key is not",
        ),
        (
            "[default]\n\naws_secret_access_key = plum\naws_access_key_id =",
            "credentials, line 3: aws_secret_access_key is set but aws_access_key_id is not",
        ),
        (
            "[default]\naws_access_key_id = plum tree",
            "credentials, line 2: aws_access_key_id contains a",
        ),
    ] {
        let sentence = refused(text);
        assert!(sentence.starts_with(said), "{text:?}: {sentence}");
        assert!(!sentence.contains("plum"), "{sentence}");
    }
    let latin = b"[default]\naws_access_key_id = x\naws_secret_access_key = pl\xFCm\n";
    let file = AwsFile::read("credentials", latin).unwrap();
    let sentence = file.check_key_pair("default").unwrap_err().to_string();
    assert!(
        sentence.starts_with("credentials, line 3: aws_secret_access_key contains"),
        "{sentence}"
    );
}

#[test]
fn a_value_that_cannot_be_used_harms_its_own_profile_alone() {
    let text = format!("[old]\naws_access_key_id = a b\n{GOOD}");
    assert!(keys(&text).is_some() && read(&text).check_key_pair("old").is_err());
    assert!(!read(&text).to_text().contains("a b"));
}

#[test]
fn the_sdk_gets_sections_commands_and_nested_settings_as_they_are() {
    let text = "[profile  backups]\nregion = eu-west-1\ncredential_process = \"/opt/my keys\" \"x\"\n\
                s3 =\n  addressing_style = path\n[services  dev]\ns3 =\n  endpoint_url = http://h\n";
    let file = read(text);
    let same = text.replace("  backups", " backups").replace("  dev", " dev");
    assert_eq!(file.to_text(), same.replace("s3 =\n", "s3 = \n"));
    assert_eq!(file.sections().collect::<Vec<_>>(), ["profile backups", "services dev"]);
    assert_eq!(file.get("profile backups", "region").unwrap(), Some("eu-west-1"));
}

#[test]
fn a_value_that_begins_like_a_comment_is_written_whole() {
    let file = AwsFile::read("x", b"[a]\naws_secret_access_key=#plum\ns3=\n  b=;c\n").unwrap();
    let again = AwsFile::read("x", file.to_text().as_bytes()).unwrap();
    assert_eq!(again.get("a", "aws_secret_access_key").unwrap(), Some("#plum"));
    assert!(again.to_text().ends_with("  b =;c\n"), "{}", again.to_text());
}

#[test]
fn nothing_secret_is_printed() {
    let shown = format!("{:?}", read(GOOD));
    assert!(!shown.contains("quince"), "{shown}");
}

proptest! {
    #[test]
    fn what_is_written_for_the_sdk_means_the_same(text in "([\\[\\]=:#; \"a-c]{0,9}\n){0,6}") {
        if let Ok(file) = AwsFile::read("x", text.as_bytes()) {
            let again = AwsFile::read("x", file.to_text().as_bytes()).unwrap();
            prop_assert_eq!(file.to_text(), again.to_text());
        }
    }
}

#[test]
fn json_and_its_comments_are_named_as_the_cause() {
    for (text, cause) in [
        ("# keys\n{\"a\": \"plum\"}", "line 2 is JSON"),
        ("// keys\n{}", "line 1 is an invalid comment"),
    ] {
        let refused = AwsFile::read("credentials", text.as_bytes()).unwrap_err().to_string();
        assert!(refused.contains(cause) && !refused.contains("plum"), "{refused}");
    }
}
