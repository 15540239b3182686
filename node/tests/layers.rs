//! Checks that a node's directories use one another in one direction, as the table in `docs/ARCHITECTURE.md` says.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The directories of `node/src/` in the order of the table: each may use only those after it.
fn folders(page: &str) -> Vec<&str> {
    let section = page.split("### ").find(|section| section.starts_with("`node/`")).unwrap();
    section
        .lines()
        .filter_map(|line| line.strip_prefix("| `node/src/")?.split_once("/` |"))
        .map(|(name, _)| name)
        .collect()
}

fn sources(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
}

/// The modules of the crate's root that a source file names: `a` and `b` for `crate::a::X` and for `use crate::{a::X, b::{Y, Z}}`.
fn used(source: &str) -> Vec<&str> {
    let lines = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    let mut used = Vec::new();
    let (mut depth, mut in_use) = (0, false);
    for line in lines {
        let mut rest = line;
        while let Some(at) = rest.find("crate::") {
            rest = &rest[at + "crate::".len()..];
            used.extend(rest.split(|c: char| !(c.is_alphanumeric() || c == '_')).next());
        }
        in_use |= line.trim_start().starts_with("use crate::{");
        if in_use {
            let mut from = line.strip_prefix("use crate::").unwrap_or(line);
            while let Some(at) = from.find(['{', '}', ',']) {
                if depth == 1 {
                    used.extend(from[..at].trim().split("::").next());
                }
                match from.as_bytes()[at] {
                    b'{' => depth += 1,
                    b'}' => depth -= 1,
                    _ => {}
                }
                from = &from[at + 1..];
            }
            in_use = depth > 0;
        }
    }
    used
}

#[test]
fn folders_use_only_those_below_them() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = fs::read_to_string(root.join("../docs/ARCHITECTURE.md")).unwrap();
    let folders = folders(&page);
    assert!(folders.len() > 5, "{folders:?}");
    let mut named = 0;
    for (place, folder) in folders.iter().enumerate() {
        for file in sources(&root.join("src").join(folder)) {
            let source = fs::read_to_string(&file).unwrap();
            let used = used(&source);
            let above = used.iter().find(|name| folders[..place].contains(name));
            assert!(above.is_none(), "{} uses {above:?}, which stands above {folder}", file.display());
            named += used.iter().filter(|name| folders.contains(name)).count();
        }
    }
    assert!(named > 50, "folders use one another: {named}");
}

#[test]
fn what_a_file_uses_is_found() {
    let source = "use crate::{\n    a::{X, Y},\n    b::Z, c,\n};\nuse crate::{d::{E, f::G}, h};\nlet x = crate::i::J;\n// crate::k\n";
    let mut used = used(source);
    used.retain(|name| !name.is_empty());
    used.sort_unstable();
    used.dedup();
    assert_eq!(used, ["a", "b", "c", "d", "h", "i"]);
}
