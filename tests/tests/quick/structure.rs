//! Checks the structure of the repository: dependencies between crates and between files, and the names that the documentation uses.
//!
//! This only reads manifests, sources and pages.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod import_cycles;
mod imports;
mod layers;

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

/// A crate, the crates of this repository that it may use, and other crates that it must never use.
struct Rule {
    folder: &'static str,
    package: &'static str,
    ours: &'static [&'static str],
    never: &'static [&'static str],
}

/// The allowed direction of dependencies: `presence ← config ← {cluster, api} ← node ← {cli, tests}`, and
/// `presence ← clients/rust ← {cli, tests}`. Any crate's tests may also use [`TESTKIT`].
const RULES: [Rule; 9] = [
    Rule {
        folder: "presence",
        package: "rollcall-presence",
        ours: &[],
        never: &["tokio", "ractor", "openraft", "sled", "axum", "std"],
    },
    Rule {
        folder: "config",
        package: "rollcall-config",
        ours: &["rollcall-presence"],
        never: &["tokio", "ractor", "openraft", "sled", "axum"],
    },
    Rule {
        folder: "cluster",
        package: "rollcall-cluster",
        ours: &["rollcall-presence", "rollcall-config"],
        never: &["axum", "ractor"],
    },
    Rule {
        folder: "api",
        package: "rollcall-api",
        ours: &["rollcall-presence", "rollcall-config"],
        never: &["openraft", "sled", "ractor"],
    },
    Rule {
        folder: "node",
        package: "rollcall-node",
        ours: &["rollcall-presence", "rollcall-config", "rollcall-cluster", "rollcall-api"],
        never: &["axum", "sled"],
    },
    Rule {
        folder: "clients/rust",
        package: "rollcall-client",
        ours: &["rollcall-presence"],
        never: &["axum", "clap", "openraft", "ractor", "sled"],
    },
    Rule {
        folder: "cli",
        package: "rollcall",
        ours: &[
            "rollcall-presence",
            "rollcall-config",
            "rollcall-cluster",
            "rollcall-api",
            "rollcall-node",
            "rollcall-client",
        ],
        never: &["axum", "openraft", "ractor", "sled"],
    },
    Rule {
        folder: "testkit",
        package: TESTKIT,
        ours: &["rollcall-presence", "rollcall-cluster"],
        never: &["axum", "ractor", "sled"],
    },
    Rule {
        folder: "tests",
        package: "rollcall-tests",
        ours: &[
            "rollcall-presence",
            "rollcall-config",
            "rollcall-cluster",
            "rollcall-api",
            "rollcall-node",
            "rollcall-client",
            TESTKIT,
        ],
        never: &[],
    },
];

/// The crate that supports tests. It is not published, so published crates may have it only as a dev-dependency.
const TESTKIT: &str = "rollcall-testkit";

/// The files of `cli/` that may use a crate of the server, each with its reason. All other commands use only the public API.
const OF_THE_SERVER: [(&str, &str); 8] = [
    ("rollcall-node", "playground.rs"),      // the link that a node prints too
    ("rollcall-node", "lib.rs"),             // runs `serve`, `config` and `recover`
    ("rollcall-node", "command_line.rs"),    // their options
    ("rollcall-node", "dev.rs"),             // creates the keys and directories of the nodes that it starts
    ("rollcall-node", "open_files.rs"),      // how many files a load may open
    ("rollcall-cluster", "backup.rs"),       // the backup format
    ("rollcall-cluster", "backup_input.rs"), // the same
    ("rollcall-cluster", "restore.rs"),      // the same
];

/// The only crates that `presence` may depend on.
const PURE: [&str; 5] = ["base16ct", "bincode", "serde", "siphasher", "thiserror"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path.as_ref()).unwrap_or_else(|e| panic!("{}: {e}", path.as_ref().display()))
}

/// The dependencies in this table of a crate's manifest.
fn dependencies(folder: &str, table: &str) -> BTreeSet<String> {
    let manifest: toml::Table = toml::from_str(&read(root().join(folder).join("Cargo.toml"))).unwrap();
    manifest.get(table).and_then(toml::Value::as_table).map(|t| t.keys().cloned().collect()).unwrap_or_default()
}

/// All files below `folder`.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files_below = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files_below.append(&mut files(&path));
        } else {
            files_below.push(path);
        }
    }
    files_below
}

/// All Rust files below `folder`.
fn sources(folder: &Path) -> Vec<PathBuf> {
    files(folder).into_iter().filter(|path| path.extension().is_some_and(|e| e == "rs")).collect()
}

/// Whether a line of code uses the crate `name`, in a path or in a `use`.
fn names(line: &str, name: &str) -> bool {
    let code = line.trim_start();
    if code.starts_with("//") {
        return false;
    }
    let path = format!("{name}::");
    let begins_word = |at: usize| {
        // A quote begins a text, such as the target of a log line.
        !code[..at].ends_with(|c: char| c.is_alphanumeric() || "_:\"".contains(c)) || code[..at].ends_with(" ::")
    };
    code.match_indices(&path).any(|(at, _)| begins_word(at))
        || [";", " as "].iter().any(|end| code.contains(&format!("use {name}{end}")))
}

const TOOLS: [&str; 3] = ["tools/benchmarks", "tools/chaos", "tools/simulation"];

/// The manifests of the workspace and of all crates.
fn manifests() -> Vec<PathBuf> {
    let folders = [""].into_iter().chain(RULES.iter().map(|rule| rule.folder)).chain(TOOLS);
    folders.map(|folder| root().join(folder).join("Cargo.toml")).collect()
}

#[test]
fn no_manifest_has_a_forbidden_dependency() {
    for Rule { folder, ours, never, .. } in &RULES {
        for table in ["dependencies", "build-dependencies", "dev-dependencies"] {
            for dependency in dependencies(folder, table) {
                let is_for_tests = table == "dev-dependencies" && dependency == TESTKIT;
                let allowed =
                    !dependency.starts_with("rollcall") || is_for_tests || ours.contains(&dependency.as_str());
                assert!(allowed, "{folder} must not depend on {dependency}");
                assert!(!never.contains(&dependency.as_str()), "{folder} must never use {dependency}");
            }
        }
    }
}

#[test]
fn no_source_line_references_a_forbidden_crate() {
    for Rule { folder, package, ours, never } in &RULES {
        let foreign = RULES.iter().map(|rule| &rule.package).filter(|name| *name != package && !ours.contains(name));
        // Unit tests may name it. Other code could not: it is only a dev-dependency.
        let foreign = foreign.filter(|name| **name != TESTKIT);
        let forbidden: Vec<String> = never.iter().chain(foreign).map(|name| name.replace('-', "_")).collect();
        for file in sources(&root().join(folder).join("src")) {
            for (number, line) in read(&file).lines().enumerate() {
                let used = forbidden.iter().find(|name| names(line, name));
                assert!(used.is_none(), "{}:{}: {folder} must never use {used:?}", file.display(), number + 1);
            }
        }
    }
}

#[test]
fn client_commands_do_not_use_the_server_crates() {
    let folder = root().join("cli/src");
    for file in sources(&folder) {
        let name = file.strip_prefix(&folder).unwrap().to_str().unwrap();
        for package in ["rollcall-node", "rollcall-cluster"] {
            let crate_name = package.replace('-', "_");
            let uses = read(&file).lines().any(|line| names(line, &crate_name));
            assert_eq!(uses, OF_THE_SERVER.contains(&(package, name)), "cli/src/{name} and {package}");
        }
    }
}

#[test]
fn a_line_that_references_a_crate_is_recognized() {
    for line in
        ["use sled::Db;", "    sled::open(p)", "use {sled::Db};", "use sled;", "Box<sled::Db>", "x = ::sled::Db"]
    {
        assert!(names(line, "sled"), "{line}");
    }
    for line in
        ["// sled::Db", "use crate::sled::Db;", "use assled::Db;", "/// sled::Db", "let sled = 1;", "(\"sled::Db\")"]
    {
        assert!(!names(line, "sled"), "{line}");
    }
}

#[test]
fn the_presence_crate_is_no_std_and_depends_only_on_pure_crates() {
    let used = dependencies("presence", "dependencies");
    assert!(used.iter().all(|d| PURE.contains(&d.as_str())), "{used:?}");
    assert!(read(root().join("presence/src/lib.rs")).contains("\n#![no_std]\n"));
}

#[test]
fn dependency_versions_are_declared_only_in_the_root_manifest() {
    for folder in RULES.iter().map(|rule| rule.folder).chain(TOOLS) {
        let manifest: toml::Table = toml::from_str(&read(root().join(folder).join("Cargo.toml"))).unwrap();
        for table in ["dependencies", "build-dependencies", "dev-dependencies"] {
            for (name, value) in manifest.get(table).and_then(toml::Value::as_table).into_iter().flatten() {
                assert_eq!(value.get("workspace"), Some(&toml::Value::Boolean(true)), "{folder}: {name}");
            }
        }
    }
}

/// Test files are listed by hand in the root file of their folder. A file that is missing there would never run.
#[test]
fn every_test_file_belongs_to_a_binary() {
    for Rule { folder, .. } in &RULES {
        let manifest = read(root().join(folder).join("Cargo.toml"));
        if !manifest.contains("\nautotests = false\n") {
            continue;
        }
        for file in sources(&root().join(folder).join("tests")).into_iter().filter(|file| !file.ends_with("main.rs")) {
            let module = if file.ends_with("mod.rs") { file.parent().unwrap() } else { &file };
            let (name, parent) = (module.file_stem().unwrap().to_str().unwrap(), module.parent().unwrap());
            let roots = [parent.join("main.rs"), parent.join("mod.rs"), parent.with_extension("rs")];
            let is_listed =
                roots.iter().flat_map(fs::read_to_string).any(|text| text.contains(&format!("mod {name};")));
            let is_binary = manifest.contains(&format!("\n[[test]]\nname = \"{name}\"\n"));
            assert!(is_listed || is_binary || name == "contract", "no test binary includes {}", file.display());
        }
    }
}

#[test]
fn no_test_folder_has_over_twenty_entries() {
    let others = ["tests/src", "testkit", "tools", "clients/typescript/test"].map(|folder| root().join(folder));
    let roots = RULES.iter().map(|rule| root().join(rule.folder).join("tests")).chain(others);
    let folders: BTreeSet<_> = roots.flat_map(|root| files(&root)).map(|file| file.with_file_name("")).collect();
    for folder in folders {
        assert!(fs::read_dir(&folder).unwrap().count() <= 20, "group the files of {} by feature", folder.display());
    }
}

/// A binary with `test = false` that the alias lacks would never run, and any other binary in the alias would run twice.
#[test]
fn the_extended_tests_are_those_that_cargo_test_leaves_out() {
    let mut left_out = BTreeSet::new();
    for manifest in manifests() {
        let manifest: toml::Table = toml::from_str(&read(manifest)).unwrap();
        for target in manifest.get("test").and_then(toml::Value::as_array).into_iter().flatten() {
            if target.get("test") == Some(&toml::Value::Boolean(false)) {
                left_out.insert(format!("--test={}", target["name"].as_str().unwrap()));
            }
        }
    }
    for folder in TOOLS {
        let manifest: toml::Table = toml::from_str(&read(root().join(folder).join("Cargo.toml"))).unwrap();
        left_out.insert(format!("--bin={}", manifest["bin"][0]["name"].as_str().unwrap()));
    }
    let config: toml::Table = toml::from_str(&read(root().join(".cargo/config.toml"))).unwrap();
    let arguments = config["alias"]["test-extended"].as_array().unwrap().iter().filter_map(toml::Value::as_str);
    let selected = arguments.filter(|argument| argument.starts_with("--test=") || argument.starts_with("--bin="));
    assert_eq!(selected.map(str::to_owned).collect::<BTreeSet<_>>(), left_out);
}

/// Otherwise `cargo test` compiles the server again after `cargo run`. Add what differs to `tools/features/Cargo.toml`.
#[test]
fn the_tests_add_no_feature_to_a_dependency_of_cargo_run() {
    let features = |options: &[&str]| -> BTreeSet<String> {
        let mut tree = std::process::Command::new(env!("CARGO"));
        tree.args(["tree", "--frozen", "--prefix=none", "--format={p} {f}"]).args(options).current_dir(root());
        let output = tree.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().lines().map(|line| line.trim_end_matches(" (*)").into()).collect()
    };
    let (run, tests) = (features(&["--edges=no-dev"]), features(&["--workspace"]));
    assert_eq!(Vec::from_iter(run.difference(&tests)), Vec::<&String>::new());
}

#[test]
fn every_source_file_starts_with_a_module_doc_comment() {
    for folder in RULES.iter().map(|rule| rule.folder).chain(["tools"]) {
        for file in sources(&root().join(folder)) {
            let text = read(&file);
            assert!(text.starts_with("//! "), "{} must begin with what it owns", file.display());
        }
    }
}

/// The paths in backticks on a page: words that contain a slash and are neither URLs nor absolute paths.
fn paths(page: &str) -> Vec<&str> {
    let is_path = |token: &&str| {
        token.contains('/')
            && !token.starts_with(['/', '.'])
            && token.bytes().all(|b| b.is_ascii_alphanumeric() || b"._/-".contains(&b))
    };
    page.split('`').skip(1).step_by(2).filter(is_path).collect()
}

#[test]
fn every_path_mentioned_in_the_docs_exists() {
    let mut named = 0;
    for page in ["README.md", "CONTRIBUTING.md", "docs/ARCHITECTURE.md", "docs/extending.md"] {
        let text = read(root().join(page));
        for path in paths(&text).into_iter().filter(|path| *path != "blobs/") {
            assert!(root().join(path).exists(), "{page} names {path}, which does not exist");
            named += 1;
        }
    }
    assert!(named > 20, "the pages name directories and files");
}

/// The READMEs of the server and the Rust client, the contributing guide, and all Markdown files below `docs/`.
fn pages() -> Vec<PathBuf> {
    let manual = files(&root().join("docs")).into_iter().filter(|path| path.extension().is_some_and(|e| e == "md"));
    let others = ["README.md", "CONTRIBUTING.md", "RELEASING.md", "clients/rust/README.md"];
    let tools = ["tools/chaos/README.md", "tools/simulation/README.md"];
    manual.chain(others.iter().chain(&tools).map(|name| root().join(name))).collect()
}

/// The parts of a page outside fenced code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").step_by(2)
}

/// The targets of a page's links, except those in code.
fn links(page: &str) -> Vec<&str> {
    let outside_code = prose(page).flat_map(|part| part.split('`').step_by(2));
    outside_code.flat_map(|text| text.split("](").skip(1)).filter_map(|rest| rest.split(')').next()).collect()
}

/// The anchors that GitHub generates for a page's headings.
fn anchors(page: &str) -> Vec<String> {
    let headings = prose(page).flat_map(str::lines).filter(|line| line.starts_with('#'));
    let anchors = headings.map(|heading| {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
    });
    anchors.collect()
}

#[test]
fn every_link_points_to_an_existing_file_and_heading() {
    let mut checked = 0;
    for page in pages() {
        let text = read(&page);
        for link in links(&text).into_iter().filter(|link| !link.contains("://")) {
            let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.parent().unwrap().join(file) };
            assert!(target.exists(), "{} links to {link}, which does not exist", page.display());
            let has_heading = fragment.is_empty() || anchors(&read(&target)).iter().any(|anchor| anchor == fragment);
            assert!(has_heading, "{} links to {link}, but there is no such heading", page.display());
            checked += 1;
        }
    }
    assert!(checked > 50, "the pages link to one another: {checked}");
}

#[test]
fn links_and_anchors_ignore_code() {
    let page =
        "# The `PUT /v1/x` call\n[`a`](a.md#b) and `f[0](x)`\n```sh\n# comment\n[c](d)\n```\n## Read-only, in_use\n";
    assert_eq!(links(page), ["a.md#b"]);
    assert_eq!(anchors(page), ["the-put-v1x-call", "read-only-in_use"]);
}

/// A page's inline code and code blocks. Program source is left out: `presence.status` is a field access there.
fn snippets(page: &str) -> Vec<&str> {
    const LANGUAGES: [&str; 7] = ["html", "js", "jsx", "python", "rust", "ts", "tsx"];
    let is_source = |block: &str| block.lines().next().is_some_and(|language| LANGUAGES.contains(&language));
    let blocks = page.split("```").skip(1).step_by(2).filter(|block| !is_source(block));
    prose(page).flat_map(|part| part.split('`').skip(1).step_by(2)).chain(blocks).collect()
}

/// The string literals of a source file, except those in its tests.
fn texts(source: &str) -> Vec<&str> {
    let mut rest = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let mut texts = Vec::new();
    while let Some(at) = rest.find(['"', '\'', '/']) {
        let from = &rest[at..];
        rest = if from.starts_with("//") {
            from.split_once('\n').map_or("", |(_, next)| next)
        } else if let Some(text) = from.strip_prefix('"') {
            let is_escaped = |end: usize| text[..end].bytes().rev().take_while(|b| *b == b'\\').count() % 2 == 1;
            let end = text.match_indices('"').map(|(end, _)| end).find(|end| !is_escaped(*end)).unwrap();
            texts.push(&text[..end]);
            &text[end + 1..]
        } else {
            // A quote can also be a character literal.
            from.strip_prefix("'\"'").or(from.strip_prefix("'\\\"'")).unwrap_or(&from[1..])
        };
    }
    texts
}

/// The settings that `text` names, either like `presence.grace_ms` or like `ROLLCALL_PRESENCE__GRACE_MS`.
fn settings(text: &str) -> Vec<String> {
    // Files in a node's data directory, types of webhooks and a Python module, which look like settings.
    const OTHERS: [&str; 7] = [
        "auth.key",
        "cluster.key",
        "auth.retired",
        "cluster.retired",
        "presence.changed",
        "presence.reset",
        "http.server",
    ];
    let sections: BTreeSet<&str> = rollcall_config::table::table().map(|row| row.section).collect();
    let words =
        text.split(|c: char| !(c.is_ascii_alphanumeric() || "._-/".contains(c))).map(|word| word.trim_matches('.'));
    let named = words.filter_map(|word| {
        let variable = word.strip_prefix("ROLLCALL_").filter(|_| !rollcall_config::CLIENT_VARIABLES.contains(&word));
        let variable = variable.filter(|_| word != rollcall_config::load::EXAMPLES_KEY_VARIABLE);
        // A prefix alone is not a setting.
        if let Some(variable) = variable.filter(|variable| !variable.is_empty() && !variable.ends_with('_')) {
            return Some(variable.to_lowercase().replace("__", "."));
        }
        let (section, key) = word.split_once('.')?;
        let is_key = key.bytes().all(|b| b.is_ascii_lowercase() || b == b'_') && !OTHERS.contains(&word);
        (sections.contains(section) && is_key).then(|| word.to_owned())
    });
    named.collect()
}

#[test]
fn every_setting_mentioned_in_a_message_or_the_docs_exists() {
    let known: BTreeSet<&str> = rollcall_config::table::table().map(|row| row.key).collect();
    let mut named = 0;
    let mut check = |file: &Path, text: &str| {
        for setting in settings(text) {
            assert!(known.contains(setting.as_str()), "{} names {setting}, which is not a setting", file.display());
            named += 1;
        }
    };
    for Rule { folder, .. } in RULES.iter().filter(|rule| rule.folder != "tests") {
        for file in sources(&root().join(folder).join("src")) {
            texts(&read(&file)).into_iter().for_each(|text| check(&file, text));
        }
    }
    for page in pages() {
        snippets(&read(&page)).into_iter().for_each(|text| check(&page, text));
    }
    // Python is left out: `cluster.start` is a method there.
    for file in files(&root().join("deploy")).iter().filter(|file| file.extension().is_none_or(|e| e != "py")) {
        check(file, &read(file));
    }
    assert!(named > 100, "messages and pages name settings: {named}");
}

#[test]
fn every_dependency_is_named_in_a_decision() {
    let manifest: toml::Table = toml::from_str(&read(root().join("Cargo.toml"))).unwrap();
    let table = manifest["workspace"]["dependencies"].as_table().unwrap();
    let records = fs::read_dir(root().join("docs/decisions")).unwrap();
    let records: String = records.map(|entry| read(entry.unwrap().path())).collect();
    for name in table.keys().filter(|name| !name.starts_with("rollcall-")) {
        assert!(records.contains(&format!("`{name}`")), "no decision record names {name}");
    }
}

#[test]
fn injected_bugs_are_not_compiled_in_by_default() {
    for manifest in manifests() {
        let parsed: toml::Table = toml::from_str(&read(&manifest)).unwrap();
        let features = parsed.get("features").and_then(toml::Value::as_table);
        assert!(features.is_none_or(|f| !f.contains_key("default")), "{} has default features", manifest.display());
        // A dependency that enabled this feature would enable it for the binary, too.
        let declared = |line: &&str| line.starts_with("injected-bugs = [") || line.starts_with("required-features = ");
        let text = read(&manifest);
        let mut lines = text.lines().filter(|l| !l.starts_with('#') && l.contains("injected-bugs"));
        assert!(lines.all(|line| declared(&line)), "{} enables the injected bugs", manifest.display());
    }
}

#[test]
fn every_decision_record_has_the_standard_sections() {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(root().join("docs/decisions")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        let text = read(&path);
        for part in ["\n## Context\n", "\n## Measurement\n", "\n## Decision\n", "\n## Trade-offs\n"] {
            assert!(text.contains(part), "{name} lacks {part:?}");
        }
        let number: u32 = name[..4].parse().unwrap();
        assert!(text.starts_with(&format!("# {number:04}: ")), "{name} must begin with its number");
        numbers.push(number);
    }
    numbers.sort_unstable();
    // A record that another one replaces leaves a gap.
    assert!(numbers.is_sorted_by(|a, b| a < b), "a number is used twice: {numbers:?}");
}
