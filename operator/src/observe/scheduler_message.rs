//! Shortens what the scheduler says about a pod that it cannot place.

/// Why no node takes the pod. The scheduler's part about preemption counts the same nodes again, and has no remedy.
pub fn without_preemption(message: &str) -> String {
    let reasons = message.split_once("preemption:").map_or(message, |(reasons, _)| reasons);
    reasons.trim_end_matches(['.', ',', ' ']).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_reasons_stay() {
        let reasons = "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) were unschedulable";
        let preemption =
            "preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.";
        for message in [format!("{reasons}. {preemption}"), format!("{reasons}."), reasons.into()] {
            assert_eq!(without_preemption(&message), reasons);
        }
    }
}
