//! The files of a crate must not import each other in a circle: a reader could not start with any
//! of them.
//!
//! This reads `use` statements and paths in the text, without a compiler. An import leads to the
//! file that defines the name, and to each module that re-exports it to the outside. Tests are
//! ignored.

use std::collections::{BTreeMap, BTreeSet};

use crate::sources::{self, Source};

/// The place of a file: `write/queue.rs` is `["write", "queue"]`, `lib.rs` is empty.
type Path = Vec<String>;

#[derive(Default)]
struct File {
    imports: Vec<Import>,
    /// All paths outside of `use` statements, such as `store::open`.
    paths: Vec<Path>,
}

/// One name of a `use` statement.
struct Import {
    path: Path,
    name: String,
    reexport: bool,
}

type Files = BTreeMap<Path, File>;

fn files(folder: &str, sources: &[Source]) -> Files {
    let prefix = format!("{folder}/src/");
    let mut files = Files::new();
    for source in sources {
        let Some(relative) = source.path.strip_prefix(&prefix) else { continue };
        let mut place: Path =
            relative.trim_end_matches(".rs").split('/').map(str::to_owned).collect();
        if place.iter().any(|part| part == "tests" || part.ends_with("_tests") || part == "bin") {
            continue;
        }
        place.pop_if(|last| ["mod", "lib", "main"].contains(&last.as_str()));
        files.insert(place, parse(&source.text));
    }
    files
}

fn parse(text: &str) -> File {
    // The tests stand at the end of a file, in a module with a body.
    let has_body = |rest: &str| {
        rest.lines().nth(1).is_some_and(|line| line.contains("mod ") && line.ends_with('{'))
    };
    let tests = text
        .match_indices(
            "#[cfg(test)]
",
        )
        .find(|(at, _)| has_body(&text[*at..]));
    let without_tests = tests.map_or(text, |(at, _)| &text[..at]);
    let mut file = File::default();
    let mut statement = String::new();
    for line in without_tests.lines() {
        let code = line.split("//").next().unwrap_or_default().trim();
        let begins = code.starts_with("use ") || code.starts_with("pub") && code.contains(" use ");
        if statement.is_empty() && !begins {
            file.paths.extend(paths(code));
            continue;
        }
        statement.push_str(code);
        if let Some((visibility, tree)) =
            statement.strip_suffix(';').and_then(|whole| whole.split_once("use "))
        {
            let reexport = !visibility.is_empty();
            expand(tree, &[], &mut |path, name| file.imports.push(Import { path, name, reexport }));
            statement.clear();
        }
    }
    file
}

/// Calls `add` for each name in `a::{b, c::d as e}`.
fn expand(tree: &str, before: &[String], add: &mut impl FnMut(Path, String)) {
    let tree = tree.trim();
    if let Some((head, list)) = tree.split_once('{') {
        let mut prefix = before.to_vec();
        prefix.extend(
            head.split("::").map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned),
        );
        let list = list.strip_suffix('}').unwrap_or(list);
        let mut depth = 0;
        let mut start = 0;
        for (at, character) in list.char_indices().chain([(list.len(), ',')]) {
            match character {
                '{' => depth += 1,
                '}' => depth -= 1,
                ',' if depth == 0 => {
                    expand(&list[start..at], &prefix, add);
                    start = at + 1;
                }
                _ => {}
            }
        }
    } else if !tree.is_empty() {
        let (path, alias) =
            tree.split_once(" as ").map_or((tree, None), |(path, alias)| (path, Some(alias)));
        let mut whole = before.to_vec();
        whole.extend(path.split("::").map(|part| part.trim().to_owned()));
        whole.pop_if(|last| last == "self");
        let name = alias.map_or_else(
            || whole.last().cloned().unwrap_or_default(),
            |alias| alias.trim().to_owned(),
        );
        add(whole, name);
    }
}

/// All `a::b` and single names in a piece of code.
fn paths(code: &str) -> Vec<Path> {
    let joined = code.replace("::", "\u{1}");
    let words = joined.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '\u{1}');
    words
        .filter(|word| !word.is_empty())
        .map(|word| word.split('\u{1}').map(str::to_owned).collect())
        .collect()
}

/// The path from the root of the crate; `None` for other crates.
fn absolute(path: &[String], place: &Path, files: &Files) -> Option<Path> {
    let first = path.first()?.as_str();
    let ups = path.iter().take_while(|part| *part == "super").count();
    let child = || files.contains_key(&[place.as_slice(), &path[..1]].concat());
    match first {
        "crate" => Some(path[1..].to_vec()),
        "self" => Some([place.as_slice(), &path[1..]].concat()),
        "super" => Some([place.get(..place.len().checked_sub(ups)?)?, &path[ups..]].concat()),
        _ if child() => Some([place.as_slice(), path].concat()),
        _ => None,
    }
}

/// The files that re-export what an absolute path names, and last the file that defines it.
fn providing_files(path: &Path, files: &Files, depth: usize) -> Vec<Path> {
    let Some(length) = (0..=path.len()).rev().find(|length| files.contains_key(&path[..*length]))
    else {
        return Vec::new();
    };
    let place = path[..length].to_vec();
    let later = path.get(length).filter(|_| depth < 8).and_then(|name| {
        let import = files[&place].imports.iter().find(|import| import.name == *name)?;
        let target = absolute(&import.path, &place, files).filter(|target| target != path)?;
        Some(providing_files(&[target.as_slice(), &path[length + 1..]].concat(), files, depth + 1))
    });
    [vec![place], later.unwrap_or_default()].concat()
}

fn imported_files(place: &Path, files: &Files) -> BTreeSet<Path> {
    let file = &files[place];
    let used = |name: &str| file.paths.iter().any(|path| path[0] == name);
    let imports = file
        .imports
        .iter()
        .filter(|import| !import.reexport || used(&import.name))
        .map(|import| &import.path);
    let paths = file.paths.iter().filter(|path| path.len() > 1);
    let mut imported = BTreeSet::new();
    for path in imports.chain(paths).filter_map(|path| absolute(path, place, files)) {
        let mut providers = providing_files(&path, files, 0);
        imported.extend(providers.pop());
        // Within a module, its re-exports are only shorter names.
        imported.extend(providers.into_iter().filter(|module| !place.starts_with(module)));
    }
    imported.remove(place);
    imported
}

/// Finds a way from the last file of `way` back to its first.
fn circle(
    way: &mut Vec<Path>,
    graph: &BTreeMap<Path, BTreeSet<Path>>,
    seen: &mut BTreeSet<Path>,
) -> bool {
    let Some(last) = way.last().cloned() else { return false };
    for next in &graph[&last] {
        if *next == way[0] {
            return true;
        }
        if seen.insert(next.clone()) {
            way.push(next.clone());
            if circle(way, graph, seen) {
                return true;
            }
            way.pop();
        }
    }
    false
}

#[test]
fn files_do_not_import_each_other_in_a_circle() {
    let mut circles = Vec::new();
    let sources = sources::with_extension("rs");
    let folders: BTreeSet<&str> =
        sources.iter().filter_map(|source| Some(source.path.split_once("/src/")?.0)).collect();
    assert!(folders.contains("storage") && folders.contains("common/sink"), "{folders:?}");
    for folder in folders {
        let files = files(folder, &sources);
        let graph =
            files.keys().map(|place| (place.clone(), imported_files(place, &files))).collect();
        for place in files.keys() {
            let mut way = vec![place.clone()];
            if circle(&mut way, &graph, &mut BTreeSet::new()) && way.iter().min() == Some(place) {
                let names: Vec<String> =
                    way.iter().map(|place| format!("{}.rs", place.join("/"))).collect();
                circles.push(format!("{folder}: {}", names.join(" → ")));
            }
        }
    }
    assert!(circles.is_empty(), "{circles:#?}");
}

#[test]
fn a_circle_is_found_through_a_reexport() {
    let files = parse_all(&[
        ("", "mod a;\nmod b;\npub(crate) use b::B;"),
        ("a", "use crate::B;"),
        ("b", "use crate::{a::{A, self}, c};\nfn f() { super::a::f() }"),
    ]);
    let of = |name: &str| imported_files(&vec![name.to_owned()], &files);
    assert_eq!(of("a"), BTreeSet::from([vec!["b".to_owned()]]));
    assert_eq!(of("b"), BTreeSet::from([vec!["a".to_owned()], vec![]]));
}

#[test]
fn a_circle_is_found_through_the_module_that_reexports() {
    let files = parse_all(&[
        ("advice", "use crate::undo::Settings;"),
        ("undo", "pub use settings::Settings;\nuse crate::advice::hint;"),
        ("undo/settings", ""),
    ]);
    let graph = files.keys().map(|place| (place.clone(), imported_files(place, &files))).collect();
    assert!(circle(&mut vec![vec!["advice".to_owned()]], &graph, &mut BTreeSet::new()));
}

fn parse_all(texts: &[(&str, &str)]) -> Files {
    let files = texts.iter().map(|(place, text)| {
        (place.split('/').filter(|part| !part.is_empty()).map(str::to_owned).collect(), parse(text))
    });
    files.collect()
}
