//! The files of the page, which are part of the binary.

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const TEXT: &str = "text/plain; charset=utf-8";

/// The media type and the content of a file.
pub(super) fn find(path: &str) -> Option<(&'static str, &'static str)> {
    Some(match path {
        "" => (HTML, include_str!("../../ui/page/index.html")),
        "icon.svg" => ("image/svg+xml", include_str!("../../ui/page/icon.svg")),
        "style.css" => (CSS, include_str!("../../ui/page/style.css")),
        "api.js" => (SCRIPT, include_str!("../../ui/page/api.js")),
        "chart.js" => (SCRIPT, include_str!("../../ui/page/chart.js")),
        "commands.js" => (SCRIPT, include_str!("../../ui/page/commands.js")),
        "diff.js" => (SCRIPT, include_str!("../../ui/page/diff.js")),
        "dom.js" => (SCRIPT, include_str!("../../ui/page/dom.js")),
        "format.js" => (SCRIPT, include_str!("../../ui/page/format.js")),
        "keys.js" => (SCRIPT, include_str!("../../ui/page/keys.js")),
        "main.js" => (SCRIPT, include_str!("../../ui/page/main.js")),
        "summary.js" => (SCRIPT, include_str!("../../ui/page/summary.js")),
        "timeline.js" => (SCRIPT, include_str!("../../ui/page/timeline.js")),
        "usage.js" => (SCRIPT, include_str!("../../ui/page/usage.js")),
        "values.js" => (SCRIPT, include_str!("../../ui/page/values.js")),
        "versions.js" => (SCRIPT, include_str!("../../ui/page/versions.js")),
        "vendor/LICENSE" => (TEXT, include_str!("../../ui/page/vendor/LICENSE")),
        "vendor/uPlot.min.css" => (CSS, include_str!("../../ui/page/vendor/uPlot.min.css")),
        "vendor/uPlot.iife.min.js" => {
            (SCRIPT, include_str!("../../ui/page/vendor/uPlot.iife.min.js"))
        }
        _ => return None,
    })
}
