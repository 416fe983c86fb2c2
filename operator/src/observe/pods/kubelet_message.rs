//! Shortens what the kubelet says about a container that it does not start.

use k8s_openapi::api::core::v1::ContainerStatus;

const PULL_FAILURES: [&str; 2] = ["ErrImagePull", "ImagePullBackOff"];

pub fn why_waiting(container: &ContainerStatus) -> Option<String> {
    let waiting = container.state.as_ref()?.waiting.as_ref()?;
    let reason = waiting.reason.as_deref();
    let is_pull_failure = reason.is_some_and(|reason| PULL_FAILURES.contains(&reason));
    let message = waiting.message.as_deref().map(str::trim).map(|message| {
        if is_pull_failure { pull_failure(&container.image, message) } else { message.to_owned() }
    });
    Some([reason, message.as_deref()].into_iter().flatten().collect::<Vec<_>>().join(": "))
}

/// The kubelet and containerd wrap the cause in up to four layers, each of which names the image
/// again. Only known layers are removed, because a cause can name the image too.
fn pull_failure(image: &str, message: &str) -> String {
    let layers = [
        format!("Back-off pulling image \"{image}\""),
        format!("failed to pull and unpack image \"{image}\""),
        format!("failed to resolve reference \"{image}\""),
    ];
    let innermost = layers.iter().rev().find_map(|layer| message.split_once(layer));
    let inside = innermost.map_or(message, |(_, rest)| rest.trim_start_matches([':', ' ']));
    match inside.strip_prefix(&format!("{image}: ")).unwrap_or(inside) {
        cause if cause == message => message.to_owned(),
        "" => format!("cannot pull the image {image}"),
        cause => format!("cannot pull the image {image}: {cause}"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const IMAGE: &str = "mirror.example/etcd:v3.6.99";

    fn why(reason: &str, message: &str) -> String {
        let state = json!({"waiting": {"reason": reason, "message": message}});
        let status = json!({"name": "etcd", "image": IMAGE, "imageID": "", "ready": false,
            "restartCount": 0, "state": state});
        why_waiting(&serde_json::from_value(status).unwrap()).unwrap()
    }

    #[test]
    fn a_failed_pull_names_the_image_once_and_keeps_the_cause() {
        let layers = [
            format!("Back-off pulling image \"{IMAGE}\": ErrImagePull: "),
            format!(
                "rpc error: code = NotFound desc = failed to pull and unpack image \"{IMAGE}\": "
            ),
            format!("failed to resolve reference \"{IMAGE}\": "),
            format!("{IMAGE}: "),
        ];
        let unreachable =
            "Head \"https://mirror.example/v2/etcd/manifests/v3.6.99\": dial tcp: i/o timeout";
        let denied = format!("pull access denied for {IMAGE}, repository does not exist");
        let unsigned = format!("no valid signature for {IMAGE}");
        for reason in PULL_FAILURES {
            for cause in ["not found", "401 Unauthorized", unreachable, &denied, &unsigned] {
                for outermost in 0..layers.len() {
                    let message = layers[outermost..].concat() + cause;
                    let expected = format!("{reason}: cannot pull the image {IMAGE}: {cause}");
                    assert_eq!(why(reason, &message), expected);
                }
            }
        }
    }

    #[test]
    fn a_back_off_without_a_cause_names_the_image() {
        let seen = why("ImagePullBackOff", &format!("Back-off pulling image \"{IMAGE}\""));
        assert_eq!(seen, format!("ImagePullBackOff: cannot pull the image {IMAGE}"));
    }

    #[test]
    fn other_messages_stay_whole() {
        assert_eq!(why("ErrImagePull", "pull QPS exceeded"), "ErrImagePull: pull QPS exceeded");
        let denied = format!("access denied for \"{IMAGE}\": ask the administrator");
        assert_eq!(why("ErrImagePull", &denied), format!("ErrImagePull: {denied}"));
        let absent = format!("Container image \"{IMAGE}\" is not present");
        assert_eq!(why("ErrImageNeverPull", &absent), format!("ErrImageNeverPull: {absent}"));
    }
}
