//! Checks the layers of `node/` against the table in `docs/ARCHITECTURE.md`.

use super::{
    imports::{Graph, graph},
    read, root,
};
use std::path::Path;

/// The directories of `node/src/` in the order of the table, from top to bottom.
fn layers(page: &str) -> Vec<&str> {
    let rows = page.lines().filter_map(|line| line.strip_prefix("| `node/src/")?.split_once("/` |"));
    rows.map(|(name, _)| name).collect()
}

/// The files outside all layers, the imports from a higher layer, and those from `home` in `edge`.
fn violations(graph: &Graph, layers: &[&str]) -> Vec<String> {
    let layer = |file: &Path| layers.iter().position(|name| file.starts_with(name));
    let mut found = Vec::new();
    for (file, imports) in graph {
        if layer(file).is_none() && file != Path::new("lib.rs") {
            found.push(format!("{} is in no layer", file.display()));
        }
        for used in imports {
            if layer(used) < layer(file) || (file.starts_with("edge") && used.starts_with("home")) {
                found.push(format!("{} must not use {}", file.display(), used.display()));
            }
        }
    }
    found
}

#[test]
fn folders_use_only_those_below_them() {
    let (page, graph) = (read(root().join("docs/ARCHITECTURE.md")), graph(&root().join("node/src")));
    assert!(graph.values().any(|imports| !imports.is_empty()));
    assert_eq!(violations(&graph, &layers(&page)), [""; 0]);
}

#[test]
fn loose_files_and_imports_between_the_halves_are_reported() {
    let count = |file: &str, used: &str| {
        violations(&[(file.into(), [used.into()].into())].into(), &["edge", "routing", "home"]).len()
    };
    assert_eq!(count("edge/a.rs", "routing/a.rs") + count("routing/a.rs", "home/a.rs"), 0);
    assert_eq!(count("edge/a.rs", "home/a.rs"), 1);
    assert_eq!(count("home/a.rs", "edge/a.rs"), 1);
    assert_eq!(count("loose.rs", "home/a.rs"), 1);
}
