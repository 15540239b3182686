//! Checks the layers of `node/`, its `edge/`, `cluster/` and `api/` against their tables in `docs/ARCHITECTURE.md`.
//!
//! The layers of a crate are totally ordered, so a cycle between them always contains an upward import.

use super::{
    imports::{Graph, graph_with_reexports},
    read, root, sources,
};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The directories of `src` in the order of their table, from top to bottom.
fn layers<'a>(page: &'a str, src: &str) -> Vec<&'a str> {
    let prefix = format!("| `{src}/");
    let rows = page.lines().filter_map(|line| line.strip_prefix(&prefix)?.split_once("/` |"));
    rows.map(|(name, _)| name).filter(|name| !name.contains('/')).collect()
}

/// The files outside all layers, the imports from a higher layer, and those between a `separate` pair of an upper and a lower layer.
/// The root module is above all layers.
fn violations(graph: &Graph, layers: &[&str], separate: &[(&str, &str)]) -> Vec<String> {
    let layer = |file: &Path| layers.iter().position(|name| file.starts_with(name));
    let mut found = Vec::new();
    for (file, imports) in graph {
        if layer(file).is_none() && !["lib.rs", "mod.rs"].map(Path::new).contains(&&**file) {
            found.push(format!("{} is in no layer", file.display()));
        }
        for used in imports {
            let is_separate = separate.iter().any(|(upper, lower)| file.starts_with(upper) && used.starts_with(lower));
            if layer(used) < layer(file) || is_separate {
                found.push(format!("{} must not use {}", file.display(), used.display()));
            }
        }
    }
    found
}

/// The imports among the files in `folder`, which are named relative to it.
fn within(graph: &Graph, folder: &str) -> Graph {
    let inner = |file: &PathBuf| Some(file.strip_prefix(folder).ok()?.to_owned());
    graph.iter().filter_map(|(file, used)| Some((inner(file)?, used.iter().filter_map(inner).collect()))).collect()
}

/// The types that `code` adds methods to without defining them.
fn foreign_impls(code: &str) -> Vec<&str> {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_';
    let words = Vec::from_iter(code.split(is_separator).filter(|word| !word.is_empty()));
    let is_defined = |name: &str| words.windows(2).any(|pair| matches!(pair[0], "struct" | "enum") && pair[1] == name);
    let heads = code.lines().filter(|line| !line.contains(" for ")).filter_map(|line| line.strip_prefix("impl"));
    let types = heads.filter_map(|head| head.strip_prefix(' ').or_else(|| Some(head.split_once("> ")?.1)));
    types.filter_map(|of| of.split(is_separator).next()).filter(|name| !is_defined(name)).collect()
}

fn assert_layered(src: &str, separate: &[(&str, &str)]) {
    assert_graph_layered(src, &graph_with_reexports(&root().join(src)), separate);
}

fn assert_graph_layered(src: &str, graph: &Graph, separate: &[(&str, &str)]) {
    let page = read(root().join("docs/ARCHITECTURE.md"));
    assert!(graph.values().any(|imports| !imports.is_empty()));
    let found = violations(graph, &layers(&page, src), separate);
    assert!(found.is_empty(), "{src} breaks its layers in docs/ARCHITECTURE.md:\n{}", found.join("\n"));
}

#[test]
fn the_layers_of_node_use_only_those_below_them() {
    assert_layered("node/src", &[("edge", "home")]);
}

#[test]
fn the_layers_of_edge_use_only_those_below_them() {
    assert_graph_layered("node/src/edge", &within(&graph_with_reexports(&root().join("node/src")), "edge"), &[]);
}

/// A method call needs no import, so a method in a higher layer than its type would hide an upward dependency.
#[test]
fn the_layers_of_edge_add_methods_only_to_their_own_types() {
    assert_eq!(foreign_impls("struct A;\nimpl A {}\nimpl<'a> B<'a> {}\nimpl C {}\nimpl Drop for D {}"), ["B", "C"]);
    for layer in layers(&read(root().join("docs/ARCHITECTURE.md")), "node/src/edge") {
        let code = String::from_iter(sources(&root().join("node/src/edge").join(layer)).iter().map(read));
        assert_eq!(foreign_impls(&code), [""; 0], "edge/{layer} adds methods to these types of other layers");
    }
}

#[test]
fn the_layers_of_cluster_use_only_those_below_them() {
    assert_layered("cluster/src", &[]);
}

#[test]
fn the_layers_of_api_use_only_those_below_them() {
    assert_layered("api/src", &[]);
}

#[test]
fn files_outside_a_layer_and_imports_between_edge_and_home_are_reported() {
    let count = |file: &str, used: &str| {
        let graph = [(file.into(), [used.into()].into())].into();
        violations(&graph, &["edge", "routing", "home"], &[("edge", "home")]).len()
    };
    assert_eq!(count("edge/a.rs", "routing/a.rs") + count("routing/a.rs", "home/a.rs"), 0);
    assert_eq!(count("edge/a.rs", "home/a.rs"), 1);
    assert_eq!(count("home/a.rs", "edge/a.rs"), 1);
    assert_eq!(count("home/a.rs", "lib.rs"), 1);
    assert_eq!(count("loose.rs", "home/a.rs"), 1);
}

/// The violations of a crate whose lower layer has this `code`.
fn violations_with(code: &str) -> Vec<String> {
    let src = tempfile::tempdir().unwrap();
    for (file, text) in [
        ("lib.rs", "mod high; mod low; pub use high::{High as Renamed, inner};"),
        ("high/mod.rs", "pub struct High(crate::low::Low); pub mod inner { pub fn f() {} }"),
        ("low/mod.rs", code),
    ] {
        let file = src.path().join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }
    violations(&graph_with_reexports(src.path()), &["high", "low"], &[])
}

#[test]
fn an_upward_import_is_reported_however_it_is_written() {
    assert_eq!(violations_with("pub struct Low;"), [""; 0]);
    for code in [
        "use crate::high::High;",
        "use super::high::*;",
        "use crate::Renamed;",
        "impl super::Renamed {}",
        "use crate::inner; fn f() { inner::f() }",
        "mod nested { use super::super::high::High; }",
        "pub use crate::high::High;",
        "pub(crate) use crate::inner;",
    ] {
        assert_eq!(violations_with(code), ["low/mod.rs must not use high/mod.rs"], "{code}");
    }
}
