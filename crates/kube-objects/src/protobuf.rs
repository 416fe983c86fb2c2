//! Turns a protobuf message into the JSON that Go writes for the same struct.

use std::fmt;

use base64::{Engine, engine::general_purpose::STANDARD};
use jiff::{SignedDuration, civil};
use protobuf_wire::Wire;
use serde_json::{Map, Value};

use crate::error::Error;
use crate::schema::{Content, Field, MESSAGES, Shape};
use crate::wire::{self, bytes_of, integer_of, numbered, text_of};

/// Bounds the stack if a later schema is recursive. No built-in kind has half this depth.
const MAX_DEPTH: usize = 48;
/// Two stored bytes can become a kilobyte of JSON. At etcd's default limit, this allows a message for every 16 bytes.
const MAX_PARTS: usize = 100_000;
/// `clusterName`, which Kubernetes wrote as an empty string up to 1.24.
const CLUSTER_NAME: (&str, u64) = ("meta.k8s.io/v1.ObjectMeta", 15);

/// A stored field that is missing from the JSON, because the schema does not have it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownField {
    /// The message that has it, such as `.spec.containers[0]`; `.` for the object itself.
    pub path: String,
    /// Its protobuf field number.
    pub number: u64,
    /// Its content: a number, or bytes in base64.
    pub content: Value,
}

/// Without the content, which may be secret.
impl fmt::Display for UnknownField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "unknown field {} in {}", self.number, self.path)
    }
}

/// `name` is that of a message in the schema.
pub(crate) fn to_json(
    name: &str,
    bytes: &[u8],
) -> Result<(Map<String, Value>, Vec<UnknownField>), Error> {
    let mut decoder = Decoder { path: Vec::new(), parts: 0, unknown: Vec::new() };
    Ok((decoder.message(name, bytes)?, decoder.unknown))
}

enum Step {
    Field(&'static str),
    Index(usize),
    Key(String),
}

struct Decoder {
    path: Vec<Step>,
    /// The messages and unknown fields so far.
    parts: usize,
    unknown: Vec<UnknownField>,
}

impl Decoder {
    fn message(&mut self, name: &str, bytes: &[u8]) -> Result<Map<String, Value>, Error> {
        self.count_part()?;
        let message = MESSAGES.get(name).ok_or_else(|| Error::UnknownKind(name.to_owned()))?;
        let mut found: Vec<_> = message.fields.iter().map(|field| (field, Vec::new())).collect();
        for field in wire::fields(bytes) {
            let (number, wire) = field?;
            match found.iter_mut().find(|(field, _)| field.number == number) {
                Some((_, all)) => all.push(wire),
                None if (name, number) == CLUSTER_NAME && wire == Wire::Bytes(&[]) => {}
                None => self.note_unknown(number, wire)?,
            }
        }
        let mut json = Map::new();
        for (field, all) in found {
            let Some(name) = field.name else {
                if let Value::Object(inlined) = self.field(field, &all)? {
                    json.extend(inlined);
                }
                continue;
            };
            let value = self.within(Step::Field(name), |this| this.field(field, &all))?;
            if !is_omitted(field, &all, &value) {
                json.insert(name.to_owned(), value);
            }
        }
        Ok(json)
    }

    /// `all` has each occurrence of the field.
    fn field(&mut self, field: &Field, all: &[Wire<'_>]) -> Result<Value, Error> {
        let content = field.content;
        match (field.shape, all) {
            (Shape::Plain, []) if content != Content::Bytes => self.value(content, None),
            (_, []) => Ok(Value::Null),
            (Shape::Plain | Shape::Pointer, [one]) => self.value(content, Some(*one)),
            (Shape::Plain | Shape::Pointer, _) => {
                Err(Error::Malformed(format!("{} occurs twice", self.shown_path())))
            }
            (Shape::List, _) => {
                let item = |(index, wire): (usize, &Wire<'_>)| {
                    self.within(Step::Index(index), |this| this.value(content, Some(*wire)))
                };
                all.iter().enumerate().map(item).collect()
            }
            (Shape::Map, _) => {
                let entry = |wire: &Wire<'_>| {
                    let [key, value] = numbered(bytes_of(Some(*wire))?)?;
                    let key = text_of(key)?;
                    let step = Step::Key(key.chars().take(64).collect());
                    Ok((key, self.within(step, |this| this.value(content, value))?))
                };
                all.iter().map(entry).collect::<Result<_, _>>().map(Value::Object)
            }
        }
    }

    /// An absent field has Go's zero value.
    fn value(&mut self, content: Content, wire: Option<Wire<'_>>) -> Result<Value, Error> {
        Ok(match content {
            Content::Text => text_of(wire)?.into(),
            Content::Bytes => STANDARD.encode(bytes_of(wire)?).into(),
            Content::Bool => (integer_of(wire)? != 0).into(),
            Content::Integer => integer_of(wire)?.into(),
            Content::Time => time(bytes_of(wire)?, "%Y-%m-%dT%H:%M:%SZ")?,
            Content::MicroTime => time(bytes_of(wire)?, "%Y-%m-%dT%H:%M:%S%.6fZ")?,
            Content::Quantity => match numbered(bytes_of(wire)?)? {
                [None] => "0".into(),
                [text] => text_of(text)?.into(),
            },
            Content::IntOrString => match numbered(bytes_of(wire)?)? {
                [is_text, number, _] if integer_of(is_text)? == 0 => integer_of(number)?.into(),
                [_, _, text] => text_of(text)?.into(),
            },
            Content::Json => self.embedded_json(bytes_of(wire)?)?,
            Content::Texts => self.texts(bytes_of(wire)?)?,
            Content::Message(name) => self.message(name, bytes_of(wire)?)?.into(),
        })
    }

    fn embedded_json(&self, bytes: &[u8]) -> Result<Value, Error> {
        let [raw] = numbered(bytes)?;
        match bytes_of(raw)? {
            [] => Ok(Value::Null),
            raw => serde_json::from_slice(raw).map_err(|error| {
                Error::Malformed(format!("{} has invalid JSON ({error})", self.shown_path()))
            }),
        }
    }

    fn texts(&mut self, bytes: &[u8]) -> Result<Value, Error> {
        let mut texts = Vec::new();
        for field in wire::fields(bytes) {
            match field? {
                (1, wire) => texts.push(text_of(Some(wire))?),
                (number, wire) => self.note_unknown(number, wire)?,
            }
        }
        Ok(texts.into())
    }

    fn within(
        &mut self,
        step: Step,
        decode: impl FnOnce(&mut Self) -> Result<Value, Error>,
    ) -> Result<Value, Error> {
        if self.path.len() >= MAX_DEPTH {
            return Err(Error::malformed("it is nested too deeply"));
        }
        self.path.push(step);
        let value = decode(self);
        self.path.pop();
        value
    }

    fn count_part(&mut self) -> Result<(), Error> {
        self.parts += 1;
        if self.parts > MAX_PARTS {
            return Err(Error::Malformed(format!("it has more than {MAX_PARTS} parts")));
        }
        Ok(())
    }

    fn note_unknown(&mut self, number: u64, wire: Wire<'_>) -> Result<(), Error> {
        self.count_part()?;
        let content = match wire {
            Wire::Varint(number) => number.cast_signed().into(),
            other => STANDARD.encode(other.body()).into(),
        };
        self.unknown.push(UnknownField { path: self.shown_path(), number, content });
        Ok(())
    }

    fn shown_path(&self) -> String {
        let step = |step: &Step| match step {
            Step::Field(name) => format!(".{name}"),
            Step::Index(index) => format!("[{index}]"),
            Step::Key(key) => format!("[{key:?}]"),
        };
        if self.path.is_empty() { ".".to_owned() } else { self.path.iter().map(step).collect() }
    }
}

fn is_omitted(field: &Field, all: &[Wire<'_>], value: &Value) -> bool {
    let is_zero = || matches!(all, [] | [Wire::Varint(0) | Wire::Bytes([])]);
    match (field.shape, field.content) {
        (Shape::Pointer | Shape::List | Shape::Map, _) => {
            all.is_empty() && (field.omits_empty || field.omits_zero)
        }
        (Shape::Plain, Content::Text | Content::Bytes | Content::Bool | Content::Integer) => {
            is_zero() && (field.omits_empty || field.omits_zero)
        }
        // The generator accepts `omitzero` on no other struct than a time.
        (Shape::Plain, _) => field.omits_zero && value.is_null(),
    }
}

/// A civil time, because `jiff::Timestamp` ends on 9999-12-30, and Kubernetes accepts the day after.
fn time(bytes: &[u8], format: &str) -> Result<Value, Error> {
    if bytes.is_empty() {
        return Ok(Value::Null);
    }
    let [seconds, nanos] = numbered(bytes)?;
    let since = SignedDuration::from_secs(integer_of(seconds)?)
        .checked_add(SignedDuration::from_nanos(integer_of(nanos)?));
    let time = since.and_then(|it| civil::date(1970, 1, 1).at(0, 0, 0, 0).checked_add(it).ok());
    let time = time.ok_or_else(|| Error::malformed("a time is out of range"))?;
    Ok(time.strftime(format).to_string().into())
}
