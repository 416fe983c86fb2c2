//! Writes the same input in the different ways in which people and their tools do.

use anyhow::Result;
use serde_json::Value;

/// Derived from the step, so that it uses no random number and a seed keeps its plan.
#[derive(Clone, Copy)]
pub struct Spelling(pub usize);

impl Spelling {
    pub fn text(self, text: &str) -> Vec<u8> {
        let windows = format!("\u{FEFF}{text}").replace('\n', "\r\n");
        match self.0 % 3 {
            0 => text.into(),
            1 => windows.into_bytes(),
            _ => windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        }
    }

    pub fn policy(self, policy: &Value) -> Result<Vec<u8>> {
        let is_json = self.0.is_multiple_of(2);
        let text = if is_json { policy.to_string() } else { serde_saphyr::to_string(policy)? };
        Ok(self.text(&text))
    }

    /// bsdtar fills its last record with zeros when it writes to a pipe.
    pub fn pad(self, compressed: &mut Vec<u8>) {
        if !self.0.is_multiple_of(2) {
            compressed.resize(compressed.len().next_multiple_of(10_240), 0);
        }
    }
}
