//! Checks that the files of each crate form no import cycles, except those in `known_cycles.txt`.

use super::{
    RULES,
    imports::{Graph, graph},
    read, root,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

/// The files that `file` depends on, directly or through others.
fn reachable<'a>(graph: &'a Graph, file: &Path) -> BTreeSet<&'a PathBuf> {
    let (mut reached, mut pending) = (BTreeSet::new(), Vec::from_iter(&graph[file]));
    while let Some(next) = pending.pop() {
        if reached.insert(next) {
            pending.extend(&graph[next]);
        }
    }
    reached
}

/// The cycles of `graph`: its strongly connected components, each as a list of files.
fn cycles(graph: &Graph) -> BTreeSet<String> {
    let reached: BTreeMap<_, _> = graph.keys().map(|file| (file, reachable(graph, file))).collect();
    let component = |file: &PathBuf| {
        let mutual = reached[file].iter().filter(|other| reached[**other].contains(file));
        mutual.map(|file| file.to_str().unwrap()).collect::<Vec<_>>().join(" ")
    };
    let in_cycles = graph.keys().filter(|file| reached[*file].contains(file));
    in_cycles.map(component).collect()
}

#[test]
fn the_only_import_cycles_are_the_known_ones() {
    let mut found = BTreeSet::new();
    for folder in RULES.iter().map(|rule| rule.folder) {
        let graph = graph(&root().join(folder).join("src"));
        assert!(graph.values().any(|used| !used.is_empty()), "no import was found in {folder}");
        found.extend(cycles(&graph).into_iter().map(|files| format!("{folder}: {files}")));
    }
    let listed = read(root().join("tests/tests/quick/structure/known_cycles.txt"));
    let known: BTreeSet<String> = listed.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect();
    let only_in = |a: &BTreeSet<String>, b| Vec::from_iter(a.difference(b).cloned()).join("\n");
    assert!(
        found == known,
        "cycles that are not in known_cycles.txt; move what their files share into a file of its own:\n{}\n\n\
         lines of known_cycles.txt that are outdated; remove them:\n{}\n",
        only_in(&found, &known),
        only_in(&known, &found),
    );
}

/// The cycles of a crate in which `a.rs` uses `b/c.rs`, and `b/c.rs` has this `code`.
fn cycles_with(code: &str) -> Vec<String> {
    let src = tempfile::tempdir().unwrap();
    fs::create_dir(src.path().join("b")).unwrap();
    for (file, text) in [
        ("lib.rs", "mod a; mod b; #[path = \"other.rs\"] mod d; pub use a::{A as Renamed, a};"),
        ("a.rs", "use crate::b::C; pub struct A(C); pub fn a() {}"),
        ("b/mod.rs", "mod c; pub(crate) use self::c::C; struct B;"),
        ("b/c.rs", code),
        ("other.rs", "pub struct D(crate::a::A);"),
    ] {
        fs::write(src.path().join(file), text).unwrap();
    }
    cycles(&graph(src.path())).into_iter().collect()
}

#[test]
fn a_cycle_is_reported_however_it_is_written() {
    for code in [
        "use crate::a::A;",
        "use crate::{\n    a::{self, A as _},\n    b::B,\n};",
        "use super::super::a::*;",
        "use crate::Renamed;",
        "use crate::a;",
        "use crate::a::{self as module}; fn f() { module::a() }",
        "fn f() { println!(\"{:?}\", crate::a::A); }",
        "pub use crate::a::A; fn f(_: A) {}",
        "mod inline { use super::super::super::a::A; }",
        "#[cfg(test)] mod tests {} struct S { #[cfg(test)] x: u8, y: crate::a::A }",
    ] {
        assert_eq!(cycles_with(code), ["a.rs b/c.rs"], "{code}");
    }
    assert_eq!(cycles_with("use crate::d::D;"), ["a.rs b/c.rs other.rs"]);
}

#[test]
fn comments_texts_tests_and_reexports_form_no_cycle() {
    for code in [
        "/// [`crate::a::A`]\nconst TEXT: &str = \"crate::a::A\"; // crate::a::A",
        "#[cfg(test)] mod tests { use crate::a::A; }",
        "use super::B;",
        "use a::a; fn f() -> impl Sized + use<> { a() }",
    ] {
        assert_eq!(cycles_with(code), [""; 0], "{code}");
    }
}
