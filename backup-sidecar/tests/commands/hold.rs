//! `hold`, through which the kubectl plugin passes a local file to another command.

use std::process::Stdio;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use crate::harness::{Archive, Run};

#[tokio::test]
async fn a_held_file_is_readable_until_the_input_closes_and_is_on_no_disk() {
    let archive = Archive::in_a_folder();
    let mut hold = archive.command(&["hold", "--size=4"]).stdin(Stdio::piped()).spawn().unwrap();
    let mut input = hold.stdin.take().unwrap();
    input.write_all(b"plum").await.unwrap();
    let mut lines = BufReader::new(hold.stdout.take().unwrap()).lines();
    let path = testbed::within("the path", lines.next_line()).await.unwrap().unwrap();
    assert_eq!(std::fs::read(&path).unwrap(), b"plum");
    assert!(std::fs::read_link(&path).unwrap().to_string_lossy().starts_with("/memfd:"));
    drop(input);
    assert_eq!(Run::of(hold).await.code, Some(0));

    assert!(archive.run(&["hold", "--size=4"]).await.fails(1).contains("only 0 of 4 bytes"));
}
