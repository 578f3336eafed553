//! Enumerates the combinations of globs that a table name can match.
//!
//! The globs form a trie, which acts as a nondeterministic finite automaton. Two prefixes that lead
//! to the same set of nodes match the same globs for any suffix, so a breadth-first search over
//! these sets (the subset construction) finds every combination. If all globs are literal names, it
//! visits each node once.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};

use super::glob::Token::{self, AnyChar, AnyText, Separator};

/// The search gives up after this many states, plus [`STATES_PER_NODE`] for each node. Each glob
/// like `*a*b` can double their number.
const MIN_STATES: usize = 20_000;
const STATES_PER_NODE: usize = 4;

/// Identifies the role of a glob, and so what a match means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Label {
    /// Neither database nor table is empty.
    WholeName,
    /// The name equals a glob without wildcards.
    Named,
    Wanted,
    Ignored,
    UndoMark,
    /// An entry of the list with this index.
    Entry(usize),
    /// An exclusion of the list with this index.
    Exclusion(usize),
}

pub(super) type Labels = BTreeSet<Label>;

/// A name, and the labels of the globs that match it.
pub(super) struct Example {
    pub(super) name: Vec<Token>,
    pub(super) labels: Labels,
}

pub(super) struct Automaton {
    /// The first is the root.
    nodes: Vec<Node>,
}

#[derive(Default)]
struct Node {
    children: BTreeMap<Token, usize>,
    /// Whether the node follows a `*`, so that it has a self-loop for any character.
    repeats: bool,
    leads_to_wanted: bool,
    /// The globs that match if the name ends here.
    ending: Labels,
    /// The globs that match for any suffix.
    settled: Labels,
}

/// The state of the automaton after reading a prefix of a name.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct State {
    nodes: BTreeSet<usize>,
    settled: Labels,
}

impl Automaton {
    pub(super) fn new() -> Self {
        let mut automaton = Automaton { nodes: vec![Node::default()] };
        automaton.add(&[AnyChar, AnyText, Separator, AnyChar, AnyText], Label::WholeName);
        automaton
    }

    pub(super) fn add(&mut self, glob: &[Token], label: Label) {
        // A trailing wildcard gets no nodes, so that a state need not track which of many globs
        // like `*a*` has matched.
        let open = glob.strip_suffix(&[AnyText, Separator, AnyText]);
        let open = open.or_else(|| glob.strip_suffix(&[AnyText]));
        let mut node = 0;
        for token in open.unwrap_or(glob) {
            let new = self.nodes.len();
            node = *self.nodes[node].children.entry(*token).or_insert(new);
            if node == new {
                self.nodes.push(Node { repeats: *token == AnyText, ..Node::default() });
            }
            self.nodes[node].leads_to_wanted |= label == Label::Wanted;
        }
        let Node { ending, settled, .. } = &mut self.nodes[node];
        if !glob.contains(&AnyChar) && !glob.contains(&AnyText) {
            ending.insert(Label::Named);
        }
        let labels = if open.is_some() { settled } else { ending };
        labels.insert(label);
    }

    /// The shortest wanted name for each combination of labels, shortest first. Returns `None` if
    /// the search gives up.
    pub(super) fn wanted_examples(&self) -> Option<Vec<Example>> {
        let mut examples = Vec::new();
        let mut combinations = HashSet::new();
        let mut seen = HashSet::new();
        let mut queue = VecDeque::from([(self.start(), Vec::new())]);
        while let Some((state, name)) = queue.pop_front() {
            for token in self.distinct_tokens(&state) {
                let next = self.step(&state, token);
                if self.may_be_wanted(&next) && !seen.contains(&next) {
                    seen.insert(next.clone());
                    queue.push_back((next, [name.as_slice(), &[token]].concat()));
                }
            }
            if seen.len() > MIN_STATES + STATES_PER_NODE * self.nodes.len() {
                return None;
            }
            let labels = self.labels(state);
            let is_wanted = labels.contains(&Label::WholeName)
                && labels.contains(&Label::Wanted)
                && !labels.contains(&Label::Ignored);
            if is_wanted && combinations.insert(labels.clone()) {
                examples.push(Example { name, labels });
            }
        }
        Some(examples)
    }

    /// The labels of globs that match every name that `glob` matches. May miss some if `glob` has
    /// wildcards.
    pub(super) fn containing(&self, glob: &[Token]) -> Labels {
        self.labels(glob.iter().fold(self.start(), |state, token| self.step(&state, *token)))
    }

    fn start(&self) -> State {
        let mut state = State::default();
        self.enter(0, &mut state);
        state
    }

    fn enter(&self, node: usize, state: &mut State) {
        state.nodes.insert(node);
        state.settled.extend(&self.nodes[node].settled);
        // A `*` also matches the empty string.
        if let Some(child) = self.nodes[node].children.get(&AnyText) {
            self.enter(*child, state);
        }
    }

    fn step(&self, state: &State, token: Token) -> State {
        let edges: &[Token] = match token {
            Token::Char(_) => &[token, AnyChar],
            AnyChar | Separator => &[token],
            AnyText => &[],
        };
        let mut next = State { nodes: BTreeSet::new(), settled: state.settled.clone() };
        for index in &state.nodes {
            let node = &self.nodes[*index];
            if node.repeats && token != Separator {
                self.enter(*index, &mut next);
            }
            for child in edges.iter().filter_map(|edge| node.children.get(edge)) {
                self.enter(*child, &mut next);
            }
        }
        next
    }

    /// The tokens that some node expects, and `AnyChar` for all other characters.
    fn distinct_tokens(&self, state: &State) -> BTreeSet<Token> {
        let expected = state.nodes.iter().flat_map(|node| self.nodes[*node].children.keys());
        expected.copied().filter(|token| *token != AnyText).chain([AnyChar]).collect()
    }

    fn may_be_wanted(&self, state: &State) -> bool {
        state.settled.contains(&Label::Wanted)
            || state.nodes.iter().any(|node| self.nodes[*node].leads_to_wanted)
    }

    fn labels(&self, State { nodes, mut settled }: State) -> Labels {
        settled.extend(nodes.iter().flat_map(|node| &self.nodes[*node].ending));
        settled
    }
}
