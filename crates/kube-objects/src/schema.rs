//! The protobuf messages of the built-in kinds, with the names and rules of their JSON.
//!
//! `cargo xtask kube-schema` generates `schema.txt`, and describes its format.

use std::collections::BTreeMap;
use std::sync::LazyLock;

const TEXT: &str = include_str!("schema.txt");

/// By names such as `apps/v1.Deployment`.
pub(crate) static MESSAGES: LazyLock<BTreeMap<&str, Message>> =
    LazyLock::new(|| TEXT.split("\n\n").skip(1).filter_map(message).collect());

#[derive(Debug)]
pub(crate) struct Message {
    pub role: Role,
    pub fields: Vec<Field>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Only occurs within other messages.
    Part,
    /// A kind that clients cannot list, such as `RangeAllocation`.
    Internal,
    Namespaced,
    ClusterScoped,
}

#[derive(Debug)]
pub(crate) struct Field {
    pub number: u64,
    /// `None` if its own fields are merged into the parent's JSON.
    pub name: Option<&'static str>,
    pub shape: Shape,
    pub content: Content,
    /// Go's `omitempty`, which never omits a struct.
    pub omits_empty: bool,
    /// Go's `omitzero`.
    pub omits_zero: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    Plain,
    Pointer,
    List,
    Map,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    Text,
    Bytes,
    Bool,
    Integer,
    Time,
    MicroTime,
    Quantity,
    IntOrString,
    /// `RawExtension` and `FieldsV1`.
    Json,
    /// A list of strings in a message of its own, such as `ExtraValue`.
    Texts,
    Message(&'static str),
}

fn message(paragraph: &'static str) -> Option<(&'static str, Message)> {
    let mut lines = paragraph.lines();
    let mut heading = lines.next()?.split(' ');
    let name = heading.next()?;
    let role = match heading.next() {
        None => Role::Part,
        Some("namespaced") => Role::Namespaced,
        Some("cluster") => Role::ClusterScoped,
        Some(_) => Role::Internal,
    };
    Some((name, Message { role, fields: lines.map(field).collect::<Option<_>>()? }))
}

fn field(line: &'static str) -> Option<Field> {
    let mut words = line.split(' ');
    let (number, name) = (words.next()?.parse().ok()?, words.next()?);
    let declared = words.next()?;
    let (shape, content) = [("*", Shape::Pointer), ("[]", Shape::List), ("{}", Shape::Map)]
        .into_iter()
        .find_map(|(mark, shape)| Some((shape, declared.strip_prefix(mark)?)))
        .unwrap_or((Shape::Plain, declared));
    let content = match content {
        "string" => Content::Text,
        "bytes" => Content::Bytes,
        "bool" => Content::Bool,
        "int" => Content::Integer,
        "time" => Content::Time,
        "microtime" => Content::MicroTime,
        "quantity" => Content::Quantity,
        "intorstring" => Content::IntOrString,
        "json" => Content::Json,
        "strings" => Content::Texts,
        message => Content::Message(message),
    };
    let has = |option| words.clone().any(|word| word == option);
    let (omits_empty, omits_zero) = (has("omitempty"), has("omitzero"));
    let name = Some(name).filter(|name| *name != "-");
    Some(Field { number, name, shape, content, omits_empty, omits_zero })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_is_understood() {
        let lines = TEXT.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        let read: usize = MESSAGES.values().map(|message| 1 + message.fields.len()).sum();
        assert_eq!(read, lines.count());
    }

    #[test]
    fn every_message_that_a_field_names_exists() {
        for field in MESSAGES.values().flat_map(|message| &message.fields) {
            if let Content::Message(name) = field.content {
                assert!(MESSAGES.contains_key(name), "{name}");
            }
        }
    }
}
