//! Snapshot files as people bring them, and the commands that look inside.

use std::{fs, io::Write, process::Command};

use anyhow::{Context, Result};
use flate2::{
    Compression,
    write::{GzEncoder, ZlibEncoder},
};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use super::{
    advice::Taste,
    keyring::Held,
    program::{Call, Output, tool},
    usage,
    warnings::Concern,
    world::World,
};
use crate::{
    plan::{Alarm, Form, Grouping, Keys, from_end},
    rules::Rule,
};

/// The SHA-256 that follows the database in a snapshot.
const CHECKSUM: usize = 32;
const FILE: &str = "snapshot.db";
/// An archive as RKE lays it out has a state file beside the snapshot.
const OTHER_FILE: (&str, &[u8]) = ("etc/kubernetes/cluster.rkestate", b"{}");
const IN_ARCHIVE: &str = "backup/snapshot";

impl World {
    /// Adds a snapshot in a form to a call, as the value of `flag`.
    pub fn pass_file(
        &self,
        call: Call,
        flag: &str,
        snapshot: &[u8],
        form: Form,
        pipe: bool,
    ) -> Result<Call> {
        let mut bytes = shape(snapshot.to_vec(), form)?;
        if matches!(form, Form::Gzip | Form::TarGzip | Form::Zstd | Form::Age) {
            self.spelling().pad(&mut bytes);
        }
        let path = self.folder.join(FILE);
        let keys =
            if form == Form::Age { self.keyring.hold(Keys::Wrong)? } else { Held::default() };
        if let Some(key_file) = keys.file() {
            let plain = self.folder.join("snapshot.gz");
            fs::write(&plain, &bytes)?;
            let mut age = Command::new(testbed::programs::age("age"));
            tool(age.arg("-e").arg("-i").arg(key_file).arg("-o").arg(&path).arg(plain))?;
            bytes = fs::read(&path)?;
        }
        let call = keys.pass(call);
        if pipe {
            return Ok(Call { input: bytes, ..call.with(flag, "-") });
        }
        fs::write(path, bytes)?;
        Ok(call.with(flag, FILE))
    }

    /// Runs `verify`, `keys`, `usage` and `fetch` on a snapshot file.
    pub async fn read_file(
        &mut self,
        index: u8,
        form: Form,
        pipe: bool,
        by: Grouping,
    ) -> Result<bool> {
        let Some(snapshot) = from_end(&self.snapshots, index).cloned() else { return Ok(false) };
        let is_inexact = matches!(form, Form::LostMetaPage(_));
        let calls = [
            Call::sidecar("verify"),
            Call::sidecar("keys").flag("--json"),
            usage::group(Call::sidecar("usage"), by),
            Call::sidecar("fetch").with("--output", "fetched.db").flag("--force").flag("--json"),
        ];
        for call in calls {
            let call = self.pass_file(call, "--file", &snapshot.bytes, form, pipe)?;
            // These two have no flag that accepts an inexact file.
            let is_final = ["verify", "usage"].contains(&call.words[0].as_str());
            let output = if is_final {
                self.call(&call).await?
            } else {
                self.insist(&call, Taste::SameData).await?
            };
            let command = output.command.as_str();
            let must_refuse = is_inexact && is_final;
            if !output.is_ok() {
                let has_alarm = snapshot.extras.alarm == Some(Alarm::Corrupt);
                if !must_refuse && !form.is_damaged() && !has_alarm {
                    self.violate(Rule::Available, "file", &output);
                }
                continue;
            }
            self.judge_file_refusals(form, &output);
            if command == "fetch"
                && output.json["bumpedRevision"].as_i64() <= output.json["revision"].as_i64()
            {
                self.violate(Rule::Exact, "file+bump", format!("it is not raised: {output}"));
            }
            let states = match command {
                "keys" => self.states_with_keys(&output),
                "usage" => self.states_with_usage(&output, by),
                "fetch" => self.states_with_revision(&output),
                _ => continue,
            };
            let size = snapshot.bytes.len() - CHECKSUM;
            let has_size = command != "usage" || form.is_damaged() || output.json["size"] == size;
            if !states.contains(&snapshot.state) || !has_size {
                let wanted = format!("state {} in {size} bytes", snapshot.state);
                self.violate(Rule::Exact, "file", format!("got {states:?} for {wanted}: {output}"));
            }
        }
        Ok(true)
    }

    /// For a command that has succeeded in the end.
    pub fn judge_file_refusals(&mut self, form: Form, output: &Output) {
        match (matches!(form, Form::LostMetaPage(_)), output.was_refused()) {
            // Its figures only describe the file, and it has no flag to accept an inexact one.
            (true, false) if output.command == "usage" && output.warns_of(Concern::Inexact) => {}
            (true, false) => {
                self.violate(Rule::Whole, "file", format!("a meta page is lost, but {output}"));
            }
            (false, true) if !form.is_damaged() => self.violate(Rule::Quiet, "file", output),
            _ => {}
        }
    }
}

fn shape(mut bytes: Vec<u8>, form: Form) -> Result<Vec<u8>> {
    let middle = bytes.len() / 2;
    match form {
        Form::Plain => {}
        Form::Gzip | Form::Age => bytes = gzip(&bytes)?,
        Form::Tar => bytes = tar(&bytes)?,
        Form::TarGzip => bytes = gzip(&tar(&bytes)?)?,
        Form::Zstd => bytes = compress_to_vec(&bytes[..], CompressionLevel::Fastest),
        Form::Zlib => {
            let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
            encoder.write_all(&bytes)?;
            bytes = encoder.finish()?;
        }
        Form::Zip => bytes = zip(&bytes)?,
        Form::WithoutChecksum => bytes.truncate(bytes.len() - CHECKSUM),
        Form::LostMetaPage(page) => {
            bytes.truncate(bytes.len() - CHECKSUM);
            // bbolt's page header has 16 bytes, and the page size follows the magic number and the version.
            let size = usize::try_from(u32::from_le_bytes(bytes[24..28].try_into()?))?;
            bytes.chunks_mut(size).nth(page.into()).context("no such page")?.fill(0);
        }
        Form::Truncated => bytes.truncate(middle / 4096 * 4096),
        Form::Flipped => bytes[middle] ^= 1,
    }
    Ok(bytes)
}

fn gzip(bytes: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes)?;
    Ok(encoder.finish()?)
}

fn tar(snapshot: &[u8]) -> Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in [OTHER_FILE, (IN_ARCHIVE, snapshot)] {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len().try_into()?);
        header.set_mode(0o600);
        archive.append_data(&mut header, name, content)?;
    }
    Ok(archive.into_inner()?)
}

fn zip(snapshot: &[u8]) -> Result<Vec<u8>> {
    let mut archive = rawzip::ZipArchiveWriter::new(Vec::new());
    for (name, content) in [(IN_ARCHIVE, snapshot), OTHER_FILE] {
        let (mut entry, config) = archive.new_file(name).start()?;
        let mut writer = config.wrap(&mut entry);
        writer.write_all(content)?;
        let (_, descriptor) = writer.finish()?;
        entry.finish(descriptor)?;
    }
    Ok(archive.finish()?)
}
