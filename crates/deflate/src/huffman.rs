//! Builds Huffman codes of limited length.

/// The code of one symbol. Its bits are in the order in which they are written.
#[derive(Clone, Copy, Default)]
pub(crate) struct Code {
    pub(crate) bits: u16,
    /// Zero for a symbol without a code.
    pub(crate) length: u16,
}

/// A complete code for symbols with these counts. No code is longer than `limit` bits, which must be enough to number
/// all symbols.
pub(crate) fn codes(counts: &[usize], limit: u16) -> Option<Vec<Code>> {
    let symbols = counts.iter().copied().zip(0_usize..);
    let (mut leaves, unused): (Vec<_>, Vec<_>) = symbols.partition(|(count, _)| *count > 0);
    // A complete code has at least two symbols, and some decoders accept no other.
    leaves.extend(unused.into_iter().take(2_usize.saturating_sub(leaves.len())));
    leaves.sort_unstable();
    let mut weights: Vec<_> = leaves.iter().map(|(count, _)| *count).collect();
    let mut lengths = depths(&weights)?;
    // Halving makes the weights more equal, and so the tree flatter.
    while lengths.iter().any(|length| *length > limit) {
        for weight in &mut weights {
            *weight = weight.div_ceil(2);
        }
        lengths = depths(&weights)?;
    }
    let mut codes = vec![Code::default(); counts.len()];
    for ((_, symbol), length) in leaves.into_iter().zip(lengths) {
        codes.get_mut(symbol)?.length = length;
    }
    assign_bits(&mut codes, limit);
    Some(codes)
}

/// The depth of each leaf in a Huffman tree. The weights are sorted, and there are at least two.
fn depths(leaves: &[usize]) -> Option<Vec<u16>> {
    let mut weights = leaves.to_vec();
    let mut edges = Vec::new();
    // Inner nodes are created in the order of their weights, so the lightest node is the next of one of two queues.
    let (mut leaf, mut inner) = (0, leaves.len());
    for parent in leaves.len()..2 * leaves.len() - 1 {
        let mut sum = 0;
        for _ in 0..2 {
            let is_lighter = |weight| weights.get(inner).is_none_or(|other| weight <= other);
            let is_leaf = leaves.get(leaf).is_some_and(is_lighter);
            let child = if is_leaf { &mut leaf } else { &mut inner };
            sum += weights.get(*child)?;
            edges.push((parent, *child));
            *child += 1;
        }
        weights.push(sum);
    }
    let mut depths = vec![0; weights.len()];
    for (parent, child) in edges.into_iter().rev() {
        *depths.get_mut(child)? = depths.get(parent)? + 1;
    }
    depths.truncate(leaves.len());
    Some(depths)
}

/// Derives the canonical code from the lengths (RFC 1951, 3.2.2).
fn assign_bits(codes: &mut [Code], limit: u16) {
    let mut next = 0_u16;
    for length in 1..=limit {
        next <<= 1;
        for code in codes.iter_mut().filter(|code| code.length == length) {
            code.bits = next.reverse_bits() >> (16 - length);
            next += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lengths(counts: &[usize], limit: u16) -> Vec<u16> {
        codes(counts, limit).unwrap().iter().map(|code| code.length).collect()
    }

    #[test]
    fn frequent_symbols_get_short_codes() {
        assert_eq!(lengths(&[1, 0, 8, 2, 1], 15), [3, 0, 1, 2, 3]);
    }

    #[test]
    fn a_code_has_at_least_two_symbols() {
        assert_eq!(lengths(&[0, 0, 0], 15), [1, 1, 0]);
        assert_eq!(lengths(&[0, 0, 9], 15), [1, 0, 1]);
    }

    /// Fibonacci numbers give the deepest tree.
    #[test]
    fn a_limited_code_is_complete() {
        let pairs = std::iter::successors(Some((1, 1)), |(one, next)| Some((*next, one + next)));
        let counts: Vec<usize> = pairs.map(|pair| pair.0).take(30).collect();
        for limit in [5, 7, 15] {
            let lengths = lengths(&counts, limit);
            assert!(lengths.iter().all(|length| (1..=limit).contains(length)), "{lengths:?}");
            let space: u32 = lengths.iter().map(|length| 1 << (limit - length)).sum();
            assert_eq!(space, 1 << limit);
        }
    }
}
