//! Amounts of bytes as Kubernetes writes them.

/// Bytes of a quantity: a number and a unit. None for other forms.
pub fn bytes(quantity: &str) -> Option<u128> {
    scaled(quantity, 1)
}

/// A quantity in thousandths of a byte or of a CPU, the precision of Kubernetes.
pub fn thousandths(quantity: &str) -> Option<u128> {
    match quantity.strip_suffix('m') {
        Some(number) => number.parse().ok(),
        None => scaled(quantity, 1000),
    }
}

/// The quantity multiplied by `parts`.
fn scaled(quantity: &str, parts: u128) -> Option<u128> {
    let binary = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].into_iter().zip((10..).step_by(10));
    let decimal = ["k", "M", "G", "T", "P", "E"].into_iter().zip((3..).step_by(3));
    let units = binary
        .map(|(unit, power)| (unit, 1_u128 << power))
        .chain(decimal.map(|(unit, power)| (unit, 10_u128.pow(power))));
    let known = units
        .into_iter()
        .find_map(|(unit, factor)| quantity.strip_suffix(unit).map(|number| (number, factor)));
    let (number, factor) = known.unwrap_or((quantity, 1));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let tenths = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let digits = format!("{whole}{fraction}").parse::<u128>().ok()?;
    Some(digits.checked_mul(factor)?.checked_mul(parts)? / tenths)
}

#[cfg(test)]
mod tests {
    use super::{bytes, thousandths};

    #[test]
    fn sizes_are_read_in_every_form_that_kubernetes_writes() {
        for (text, expected) in [
            ("512Mi", Some(512 << 20)),
            ("2Gi", Some(2 << 30)),
            ("1.5Gi", Some(3 << 29)),
            ("10G", Some(10_000_000_000)),
            ("1048576", Some(1 << 20)),
            ("1e3", None),
            ("-1Gi", None),
            ("much", None),
            ("", None),
        ] {
            assert_eq!(bytes(text), expected, "{text}");
        }
    }

    #[test]
    fn shares_of_a_processor_are_distinguished() {
        for (text, expected) in
            [("11m", Some(11)), ("0.5", Some(500)), ("2", Some(2000)), ("1.5Ki", Some(1_536_000))]
        {
            assert_eq!(thousandths(text), expected, "{text}");
        }
    }
}
