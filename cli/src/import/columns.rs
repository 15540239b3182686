//! Chooses the columns to import: from `--columns`, from the header's names, or by position.
//!
//! Swapped columns would show users to the wrong viewers, so names that leave the order in doubt are an error.

use super::options::{InputOptions, Kind};
use crate::table::{Row, Separator, quote, words};

/// Words that may reverse a relation, as in `user,blocked_by`.
const DIRECTED: [&str; 12] = [
    "by",
    "of",
    "follower",
    "followee",
    "followed",
    "following",
    "follows",
    "see",
    "sees",
    "watched",
    "watches",
    "watching",
];
/// Maximum columns that a message lists.
const LISTED_MAX: usize = 30;

/// The columns to import.
pub(super) struct Columns {
    /// The positions of the two required columns.
    pub(super) required: [usize; 2],
    /// The meta keys of a profile, with their positions.
    pub(super) meta: Vec<(String, usize)>,
    /// How many cells a row may have.
    pub(super) width: usize,
}

impl Columns {
    pub(super) fn choose(options: &InputOptions, first: &Row, is_header: bool) -> Result<Self, String> {
        let filled: Vec<usize> = (0..first.cells.len()).filter(|at| !first.text(*at).is_empty()).collect();
        let has_width = if is_header { first.separator != Separator::Json } else { options.columns.is_empty() };
        let width = if has_width { first.cells.len().max(2) } else { usize::MAX };
        if !options.columns.is_empty() {
            return Self::selected(options, is_header.then_some(first), width);
        }
        let required = match filled[..] {
            _ if is_header => by_name(options, first, &filled),
            [one, other] if other == one + 1 => Some([one, other]),
            _ => (first.cells.len() <= 2).then_some([0, 1]),
        };
        let [one, other] = options.kind.columns();
        let required = required.ok_or_else(|| {
            format!(
                "cannot tell which columns are `{one}` and `{other}` among {}: pass their names or numbers in that \
                 order with --columns (or --separator, if the line was split wrongly)",
                list(first.texts())
            )
        })?;
        let others = filled.into_iter().filter(|at| options.kind == Kind::Profiles && !required.contains(at));
        let meta: Vec<_> = others.map(|at| (first.text(at).to_owned(), at)).collect();
        let columns = Self { required, meta, width };
        columns.check_meta(first).map(|()| columns)
    }

    /// Rejects meta keys that nobody has selected. A whole table of users has columns such as password hashes.
    pub(super) fn check_meta(&self, header: &Row) -> Result<(), String> {
        if !self.meta.is_empty() && !header.text(self.required[0]).eq_ignore_ascii_case("user") {
            return Err(format!(
                "{} would be visible to other users: list the user, the name and any meta keys with --columns, or \
                 name the user's column `user` to import them all",
                list(self.meta.iter().map(|(key, _)| key.as_str()))
            ));
        }
        Ok(())
    }

    fn selected(options: &InputOptions, header: Option<&Row>, width: usize) -> Result<Self, String> {
        let names: Vec<&str> = header.into_iter().flat_map(Row::texts).collect();
        let position = |column: &str| {
            let column = column.trim();
            let named: Vec<usize> = (0..names.len()).filter(|at| names[*at].eq_ignore_ascii_case(column)).collect();
            match (column.parse::<usize>(), &named[..]) {
                (Ok(number), _) if (1..=width).contains(&number) => Ok(number - 1),
                (_, [at]) => Ok(*at),
                _ if header.is_none() => Err("without a header, --columns takes numbers from 1".to_owned()),
                (_, []) => Err(format!("--columns: no column {} among {}", quote(column), list(names.iter().copied()))),
                _ => Err(format!("--columns: several columns are named {}, so use a number", quote(column))),
            }
        };
        let expected =
            || format!("--columns takes two different columns, for {}", options.kind.columns().join(" and "));
        let [one, other, rest @ ..] = &options.columns[..] else { return Err(expected()) };
        let required = [position(one)?, position(other)?];
        if required[0] == required[1] || options.kind != Kind::Profiles && !rest.is_empty() {
            return Err(expected());
        }
        let meta = rest.iter().map(|column| match column.split_once('=') {
            Some((key, column)) => Ok((key.trim().to_owned(), position(column)?)),
            None => {
                let at = position(column)?;
                let key =
                    names.get(at).ok_or_else(|| format!("--columns: name the meta key, as in picture={column}"))?;
                Ok(((*key).to_owned(), at))
            }
        });
        Ok(Self { required, meta: meta.collect::<Result<_, String>>()?, width })
    }

    /// Says what each column of the header is used for.
    pub(super) fn describe(&self, kind: Kind, header: &Row) -> String {
        let [one, other] =
            [0, 1].map(|n| format!("{} from {}", kind.columns()[n], quote(header.text(self.required[n]))));
        let mut text = format!("reading {one} and {other}");
        if !self.meta.is_empty() {
            text += &format!("; meta keys {}", list(self.meta.iter().map(|(key, _)| key.as_str())));
        }
        let is_unused = |at: &usize| !self.required.contains(at) && self.meta.iter().all(|(_, used)| used != at);
        let ignored = list((0..header.cells.len()).filter(is_unused).map(|at| header.text(at)));
        if ignored.is_empty() { text } else { format!("{text}; ignoring {ignored}") }
    }
}

pub(super) fn list<'a>(cells: impl Iterator<Item = &'a str>) -> String {
    cells.take(LISTED_MAX).map(quote).collect::<Vec<_>>().join(", ")
}

/// Other names of the two required columns, as [`stem`] gives them.
fn synonyms(kind: Kind) -> [&'static str; 2] {
    const USER: &str = "username login account member id";
    match kind {
        Kind::Contacts | Kind::Blocks => [
            "username owner blocker requester source from 1 a",
            "friend contact viewer blocked addressee target to 2 b",
        ],
        Kind::Groups => ["team workspace organization org tenant channel", "username login account member"],
        Kind::Profiles => [USER, "displayname fullname"],
        Kind::LastSeen => [USER, "timestamp lastseen seen lastactive lastonline lastlogin"],
    }
}

/// The distinctive part of a name: `friend` for `Friend User ID`, and `lastseen` for `last_seen_at`.
fn stem(name: &str) -> String {
    let words = words(name).into_iter().filter(|word| !matches!(&**word, "id" | "uid" | "uuid" | "at" | "ms"));
    let joined: String = words.collect();
    match joined.strip_suffix("id").unwrap_or(&joined) {
        "" => name.to_ascii_lowercase().replace("uuid", "id").replace("uid", "id"),
        whole @ ("user" | "username") => whole.to_owned(),
        other => other.replace("user", ""),
    }
}

fn by_name(options: &InputOptions, header: &Row, filled: &[usize]) -> Option<[usize; 2]> {
    let find = |names: &str| -> Vec<usize> {
        filled.iter().copied().filter(|at| names.split(' ').any(|name| name == stem(header.text(*at)))).collect()
    };
    let [first, second] = [0, 1].map(|n| {
        let standard = find(options.kind.columns()[n]);
        if standard.is_empty() { find(synonyms(options.kind)[n]) } else { standard }
    });
    match (&first[..], &second[..], filled) {
        ([one], [other], _) => Some([*one, *other]),
        (_, _, [one, other]) => {
            let is_directed = header.texts().flat_map(words).any(|word| DIRECTED.contains(&&*word));
            // Join tables have no usual order of columns.
            let is_unordered = options.kind.is_list() && first.is_empty() && second.is_empty();
            let lacks_name = options.kind == Kind::Profiles && !stem(header.text(*other)).contains("name");
            // Under `user_id,blocker_id`, the second user owns the list.
            let is_owner_last = options.kind.is_list() && find(synonyms(options.kind)[0]).contains(other);
            let is_reversed = is_owner_last || first == [*other] || second == [*one];
            let is_doubtful = lacks_name || is_directed || is_unordered || is_reversed;
            (options.mutual || !is_doubtful).then_some([*one, *other])
        }
        _ => None,
    }
}
