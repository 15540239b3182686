//! Serves the web pages. All files are compiled into the binary; nothing is loaded from other servers.

use crate::{
    http::{header_list, page_headers::page, request::HandlerResult},
    problem::{Code, Problem},
};
use axum::{extract::Path, response::Response};
use http::{HeaderMap, HeaderValue, header};

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";

/// A file that a page loads.
struct File {
    name: &'static str,
    kind: &'static str,
    bytes: &'static [u8],
    /// The gzipped content, for files that are large enough to benefit.
    gzip: Option<&'static [u8]>,
}

const VIEWER: File = File {
    name: "viewer.js",
    kind: SCRIPT,
    bytes: include_bytes!("../../assets/rapidoc/rapidoc-min.js"),
    gzip: Some(include_bytes!("../../assets/rapidoc/rapidoc-min.js.gz")),
};
const DOCS_SCRIPT: File =
    File { name: "docs.js", kind: SCRIPT, bytes: include_bytes!("../../assets/docs/docs.js"), gzip: None };
const DOCS_STYLE: File =
    File { name: "docs.css", kind: STYLE, bytes: include_bytes!("../../assets/docs/docs.css"), gzip: None };
/// One of the dashboard's own files, as opposed to a vendored library.
macro_rules! dashboard_file {
    ($name:literal, $kind:expr) => {
        File { name: $name, kind: $kind, bytes: include_bytes!(concat!("../../assets/dashboard/", $name)), gzip: None }
    };
}

const DASHBOARD: [File; 20] = [
    dashboard_file!("actions.js", SCRIPT),
    dashboard_file!("controls.css", STYLE),
    dashboard_file!("dashboard.css", STYLE),
    dashboard_file!("dashboard.js", SCRIPT),
    dashboard_file!("elements.js", SCRIPT),
    dashboard_file!("events.js", SCRIPT),
    dashboard_file!("format.js", SCRIPT),
    dashboard_file!("health.js", SCRIPT),
    dashboard_file!("history.js", SCRIPT),
    dashboard_file!("nodes.js", SCRIPT),
    dashboard_file!("overview.js", SCRIPT),
    dashboard_file!("panels.css", STYLE),
    dashboard_file!("partitions.js", SCRIPT),
    dashboard_file!("plots.js", SCRIPT),
    dashboard_file!("rooms.js", SCRIPT),
    dashboard_file!("server.js", SCRIPT),
    dashboard_file!("theme.css", STYLE),
    dashboard_file!("user.js", SCRIPT),
    File { name: "uplot.css", kind: STYLE, bytes: include_bytes!("../../assets/uplot/uPlot.min.css"), gzip: None },
    File {
        name: "uplot.js",
        kind: SCRIPT,
        bytes: include_bytes!("../../assets/uplot/uPlot.iife.min.js"),
        gzip: Some(include_bytes!("../../assets/uplot/uPlot.iife.min.js.gz")),
    },
];

/// `GET /docs`
pub(crate) async fn docs() -> Response {
    page(HTML, include_str!("../../assets/docs/index.html"))
}

/// `GET /docs/{file}`
pub(crate) async fn docs_file(Path(name): Path<String>, headers: HeaderMap) -> HandlerResult {
    file(&[VIEWER, DOCS_SCRIPT, DOCS_STYLE], &name, &headers)
}

/// `GET /`
pub(crate) async fn dashboard() -> Response {
    page(HTML, include_str!("../../assets/dashboard/index.html"))
}

/// `GET /dashboard/{file}`
pub(crate) async fn dashboard_file(Path(name): Path<String>, headers: HeaderMap) -> HandlerResult {
    file(&DASHBOARD, &name, &headers)
}

fn file(files: &[File], name: &str, headers: &HeaderMap) -> HandlerResult {
    let found = files.iter().find(|file| file.name == name);
    let file = found.ok_or_else(|| Problem::new(Code::NotFound, "no such file"))?;
    let Some(gzip) = file.gzip else { return Ok(page(file.kind, file.bytes)) };
    let use_gzip = accepts_gzip(headers);
    let mut response = page(file.kind, if use_gzip { gzip } else { file.bytes });
    let response_headers = response.headers_mut();
    response_headers.insert(header::VARY, HeaderValue::from_static("Accept-Encoding"));
    // The files belong to one build. After an update, browsers load the new files within an hour.
    response_headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("public, max-age=3600"));
    if use_gzip {
        response_headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    Ok(response)
}

/// Whether the client accepts gzip: it lists gzip with a quality other than zero.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    header_list::members(headers, &header::ACCEPT_ENCODING).any(|coding| {
        let mut pieces = coding.split(';').map(str::trim);
        let gzip = pieces.next().is_some_and(|name| name.eq_ignore_ascii_case("gzip"));
        gzip && !pieces.any(|p| p.strip_prefix("q=").is_some_and(|q| q.parse() == Ok(0.0_f32)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_is_sent_only_to_whom_takes_it() {
        let requested = |with: &str| {
            let headers = HeaderMap::from_iter([(header::ACCEPT_ENCODING, HeaderValue::from_str(with).unwrap())]);
            file(&[VIEWER], "viewer.js", &headers).unwrap().headers().contains_key(header::CONTENT_ENCODING)
        };
        assert!(requested("gzip") && requested("br, GZIP;q=0.5"));
        assert!(!requested("br") && !requested("gzip;q=0") && !requested("xgzip"));
    }
}
