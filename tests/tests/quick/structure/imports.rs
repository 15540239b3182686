//! Reads which files of a crate depend on which others.
//!
//! A file depends on the file that defines an item that it imports or names by a path. Re-exports are followed, so a `mod` or `pub use`
//! line alone is no dependency in [`graph`]. Items under `#[cfg(test)]` are skipped. Method calls are not seen, because that
//! would need type inference.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

/// The files that each file depends on.
pub(super) type Graph = BTreeMap<PathBuf, BTreeSet<PathBuf>>;

/// The segments of a path, such as `crate::a::B`.
type Segments = Vec<String>;

/// How many imports are followed for one path. The limit ends the search for `use name::name` of another crate.
const IMPORTS_FOLLOWED_MAX: usize = 8;

#[derive(Default)]
struct Module {
    file: PathBuf,
    /// The names that its `use` declarations introduce, and what they stand for.
    imports: BTreeMap<String, Segments>,
    /// The paths in its code and in its private imports.
    paths: Vec<Segments>,
}

/// The modules of a crate, by their path below its root.
#[derive(Default)]
struct Crate(BTreeMap<Segments, Module>);

/// The dependencies between the files of the library in `src`. Files are named relative to `src`.
pub(super) fn graph(src: &Path) -> Graph {
    graph_of(src, |module| module.paths.clone())
}

/// The same, but a file also depends on the items and modules that it re-exports.
pub(super) fn graph_with_reexports(src: &Path) -> Graph {
    // The added segment turns the path of a module into that of an item in it. After an item, it is ignored.
    graph_of(src, |module| {
        module.imports.values().map(|path| extended(path, &"*")).chain(module.paths.clone()).collect()
    })
}

fn graph_of(src: &Path, paths: impl Fn(&Module) -> Vec<Segments>) -> Graph {
    let mut modules = Crate::default();
    modules.read_file(&[], &src.join("lib.rs"));
    let relative = |module: &Module| module.file.strip_prefix(src).unwrap().to_owned();
    let mut graph = Graph::new();
    for (name, module) in &modules.0 {
        let used = paths(module).into_iter().filter_map(|path| modules.definer(name, &path, IMPORTS_FOLLOWED_MAX));
        graph.entry(relative(module)).or_default().extend(used.filter(|used| used.file != module.file).map(relative));
    }
    graph
}

impl Crate {
    fn read_file(&mut self, name: &[String], file: &Path) {
        let is_root = ["lib.rs", "mod.rs"].iter().any(|root| file.ends_with(root));
        let children = if is_root { file.parent().unwrap().to_owned() } else { file.with_extension("") };
        self.read_code(name, file, &children, super::read(file).parse().unwrap());
    }

    /// Reads `code` of the module `name`. The files of its submodules are in the directory `children`.
    fn read_code(&mut self, name: &[String], file: &Path, children: &Path, code: TokenStream) {
        self.module(name).file = file.to_owned();
        let tokens = Vec::from_iter(code);
        let (mut rest, mut is_public, mut path_attribute) = (&tokens[..], false, None);
        while let [first, after @ ..] = rest {
            rest = match (first, after) {
                (_, [TokenTree::Group(attribute), item @ ..]) if is(first, "#") => {
                    let text = attribute.stream().to_string().replace(' ', "");
                    if let Some(path) = text.strip_prefix("path=") {
                        path_attribute = Some(file.with_file_name(path.trim_matches('"')));
                    }
                    if text == "cfg(test)" { skip_item(item) } else { item }
                }
                (_, [child, body, after @ ..]) if is(first, "mod") => {
                    let (directory, child) = (children.join(child.to_string()), extended(name, child));
                    if let TokenTree::Group(body) = body {
                        self.read_code(&child, file, &directory, body.stream());
                    } else {
                        let default = [directory.with_extension("rs"), directory.join("mod.rs")];
                        let found = path_attribute.take().into_iter().chain(default).find(|file| file.exists());
                        self.read_file(&child, &found.unwrap());
                    }
                    after
                }
                // `use<'a>` is a bound.
                (_, [next, ..]) if is(first, "use") && !is(next, "<") => {
                    let end = after.iter().position(|token| is(token, ";")).unwrap();
                    self.module(name).read_use(Vec::new(), &after[..end], is_public);
                    &after[end..]
                }
                (_, [TokenTree::Group(_), after @ ..]) if is(first, "pub") => after,
                (TokenTree::Ident(_), _) => {
                    let (path, after) = split_path(rest);
                    self.module(name).paths.push(path);
                    after
                }
                (TokenTree::Group(group), _) => {
                    self.read_code(name, file, children, group.stream());
                    after
                }
                _ => after,
            };
            is_public = is(first, "pub");
        }
    }

    fn module(&mut self, name: &[String]) -> &mut Module {
        self.0.entry(name.to_vec()).or_default()
    }

    /// The module that defines the item which `path` names in the module `at`. `None` if `path` names a module. An item of another crate
    /// counts as defined by the module that imports it.
    fn definer(&self, at: &[String], path: &[String], imports_left: usize) -> Option<&Module> {
        let (first, rest) = path.split_first()?;
        let (module, child) = (self.0.get(at)?, extended(at, first));
        // A function may have the name of its module, but nothing follows a function in a path.
        let is_child = self.0.contains_key(&child) && !(rest.is_empty() && module.imports.contains_key(first));
        match (first.as_str(), module.imports.get(first)) {
            ("crate", _) => self.definer(&[], rest, imports_left),
            ("self", _) => self.definer(at, rest, imports_left),
            ("super", _) => self.definer(at.split_last()?.1, rest, imports_left),
            _ if is_child => self.definer(&child, rest, imports_left),
            (_, Some(import)) => self.definer(at, &[import, rest].concat(), imports_left.checked_sub(1)?),
            (_, None) => Some(module),
        }
    }
}

impl Module {
    /// Reads one `tree` of a `use` declaration, which continues `prefix`.
    fn read_use(&mut self, mut prefix: Segments, tree: &[TokenTree], is_public: bool) {
        for (at, token) in tree.iter().enumerate() {
            match token {
                TokenTree::Group(group) => {
                    let trees = Vec::from_iter(group.stream());
                    for tree in trees.split(|token| is(token, ",")).filter(|tree| !tree.is_empty()) {
                        self.read_use(prefix.clone(), tree, is_public);
                    }
                    return;
                }
                _ if is(token, "as") => return self.add_import(tree[at + 1].to_string(), prefix, is_public),
                _ if is(token, ":") || is(token, "self") => {}
                _ => prefix.push(token.to_string()),
            }
        }
        self.add_import(prefix.last().unwrap().clone(), prefix, is_public);
    }

    fn add_import(&mut self, name: String, path: Segments, is_public: bool) {
        // The names behind a glob are not known, so a module that re-exports them depends on their source.
        if !is_public || name == "*" {
            self.paths.push(path.clone());
        }
        if name != "*" && name != "_" {
            self.imports.insert(name, path);
        }
    }
}

fn is(token: &TokenTree, text: &str) -> bool {
    match token {
        TokenTree::Ident(ident) => ident == text,
        TokenTree::Punct(punct) => text.chars().eq([punct.as_char()]),
        TokenTree::Group(_) | TokenTree::Literal(_) => false,
    }
}

fn extended(path: &[String], segment: &impl ToString) -> Segments {
    [path, &[segment.to_string()]].concat()
}

/// Splits `tokens` after the path that they begin with.
fn split_path(tokens: &[TokenTree]) -> (Segments, &[TokenTree]) {
    let (mut path, mut rest) = (vec![tokens[0].to_string()], &tokens[1..]);
    while let [first, second, TokenTree::Ident(segment), after @ ..] = rest
        && is(first, ":")
        && is(second, ":")
    {
        path.push(segment.to_string());
        rest = after;
    }
    (path, rest)
}

/// The tokens after the first item, field or statement.
fn skip_item(tokens: &[TokenTree]) -> &[TokenTree] {
    let is_end = |token: &TokenTree| match token {
        TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
        _ => is(token, ";") || is(token, ","),
    };
    tokens.iter().position(is_end).map_or(&[], |end| &tokens[end + 1..])
}
