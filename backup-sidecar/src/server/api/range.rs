//! The `Range` header (RFC 9110, section 14). A request for several ranges gets the whole object.

use archive::stores::Span;
use http_range_header::parse_range_header;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Range {
    /// No range, or one that cannot be read.
    Whole,
    /// The start offset (inclusive) and the end offset (exclusive).
    Part(u64, u64),
    NotSatisfiable,
}

impl Range {
    pub(super) fn of(header: Option<&str>, size: u64) -> Self {
        let ranges = header.and_then(|text| parse_range_header(text).ok());
        let Some(range) = ranges.filter(|ranges| ranges.len() == 1) else { return Self::Whole };
        match range.validate(size).as_deref() {
            Ok([part]) => Self::Part(*part.start(), part.end().saturating_add(1)),
            _ => Self::NotSatisfiable,
        }
    }

    pub(super) fn span(self) -> Span {
        match self {
            Self::Part(first, end) => Span::between(first, end),
            Self::Whole | Self::NotSatisfiable => Span::ALL,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_read_as_the_standard_says() {
        for (text, range) in [
            ("bytes=0-9", Range::Part(0, 10)),
            ("bytes=10-", Range::Part(10, 100)),
            ("bytes=-30", Range::Part(70, 100)),
            ("bytes=-300", Range::Part(0, 100)),
            ("bytes=90-300", Range::Part(90, 100)),
            ("bytes=99-99", Range::Part(99, 100)),
            ("bytes=100-", Range::NotSatisfiable),
            ("bytes=-0", Range::NotSatisfiable),
            ("bytes=5-4", Range::Whole),
            ("bytes=0-1,5-6", Range::Whole),
            ("bytes=a-", Range::Whole),
            ("bytes=+1-2", Range::Whole),
            ("lines=0-9", Range::Whole),
            ("bytes=-", Range::Whole),
            ("", Range::Whole),
        ] {
            assert_eq!(Range::of(Some(text), 100), range, "{text}");
        }
        assert_eq!(Range::of(None, 100), Range::Whole);
    }
}
