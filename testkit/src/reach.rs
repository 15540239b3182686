//! Which nodes still reach each other when single links are cut, and what the cluster guarantees then. Pure.

use std::{collections::BTreeSet, time::Duration};

/// After a cut, partitions with a majority must serve within this time.
pub const SERVES_WITHIN: Duration = Duration::from_secs(15);
/// After the links are restored, all nodes must be ready within this time.
pub const READY_WITHIN: Duration = Duration::from_secs(20);

/// The nodes of a cluster and the links between them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reach {
    /// All nodes.
    pub nodes: Vec<u64>,
    /// The node that is dead, if there is one.
    pub dead: Option<u64>,
    /// The links that are cut in both directions. The smaller number comes first.
    pub cut: BTreeSet<(u64, u64)>,
}

impl Reach {
    /// Cuts at least two links, and at most two thirds of all. `below` returns a random number below its argument.
    pub fn draw(nodes: &[u64], dead: Option<u64>, mut below: impl FnMut(u64) -> u64) -> Self {
        let pairs = nodes.iter().flat_map(|one| nodes.iter().map(move |other| (*one, *other)));
        let mut pairs: Vec<(u64, u64)> = pairs.filter(|(one, other)| one < other).collect();
        let most = (pairs.len() as u64 * 2 / 3).max(2);
        let count = 2 + below(most - 1);
        let mut cut = BTreeSet::new();
        while (cut.len() as u64) < count && !pairs.is_empty() {
            let at = usize::try_from(below(pairs.len() as u64)).unwrap_or(0);
            cut.insert(pairs.swap_remove(at));
        }
        Self { nodes: nodes.to_vec(), dead, cut }
    }

    /// Whether both nodes are alive and the link between them is not cut.
    #[must_use]
    pub fn joins(&self, one: u64, other: u64) -> bool {
        let lives = |node| self.nodes.contains(&node) && self.dead != Some(node);
        lives(one) && lives(other) && !self.cut.contains(&(one.min(other), one.max(other)))
    }

    /// The size of the largest part of `group` in which all nodes reach each other.
    #[must_use]
    pub fn largest(&self, group: &[u64]) -> usize {
        let chosen = |set: u32| group.iter().enumerate().filter(move |(at, _)| set >> at & 1 == 1).map(|(_, n)| *n);
        let reach = |set: &u32| chosen(*set).all(|one| chosen(*set).all(|other| self.joins(one, other)));
        (0..1_u32 << group.len()).filter(reach).map(|set| set.count_ones() as usize).max().unwrap_or(0)
    }

    /// Whether a majority of `voters` reach each other, so that their partition must be served.
    #[must_use]
    pub fn serves(&self, voters: &[u64]) -> bool {
        self.largest(voters) * 2 > voters.len()
    }

    /// Whether any majority of the placement's voters reach each other. The placement has three voters, or five if there are at least five
    /// nodes.
    #[must_use]
    pub fn leads_placement(&self) -> bool {
        let voters = if self.nodes.len() < 5 { 3 } else { 5 };
        self.largest(&self.nodes) > self.nodes.len() - voters + voters / 2
    }

    /// Whether a node reaches a majority of the nodes, including itself. `None` if it reaches exactly half: then this depends on which node
    /// leads the placement.
    #[must_use]
    pub fn is_in_touch(&self, node: u64) -> Option<bool> {
        let reached = self.nodes.iter().filter(|other| self.joins(node, **other)).count();
        (reached * 2 != self.nodes.len()).then_some(reached * 2 > self.nodes.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Five nodes of which the fifth is dead and the first reaches only the second.
    fn cut() -> Reach {
        Reach { nodes: (1..=5).collect(), dead: Some(5), cut: [(1, 3), (1, 4)].into() }
    }

    #[test]
    fn a_mutually_reachable_majority_is_found_despite_partial_connectivity() {
        let reach = cut();
        assert_eq!((reach.largest(&[1, 2, 3, 4, 5]), reach.leads_placement()), (3, true));
        assert!(reach.serves(&[1, 2, 5]) && reach.serves(&[2, 3, 5]) && !reach.serves(&[1, 3, 5]));
        let in_touch: Vec<Option<bool>> = (1..=5).map(|node| reach.is_in_touch(node)).collect();
        assert_eq!(in_touch, [false, true, true, true, false].map(Some));
        let of_four = Reach { nodes: (1..=4).collect(), dead: None, cut: [(1, 2), (1, 3)].into() };
        assert_eq!(of_four.is_in_touch(1), None, "exactly half");
    }

    #[test]
    fn at_least_two_links_and_at_most_two_thirds_are_cut() {
        for nodes in 3..=7 {
            let nodes: Vec<u64> = (1..=nodes).collect();
            let all = nodes.len() * (nodes.len() - 1) / 2;
            let fewest = Reach::draw(&nodes, None, |_| 0).cut.len();
            let most = Reach::draw(&nodes, None, |below| below - 1).cut.len();
            assert_eq!((fewest, most), (2, all * 2 / 3));
        }
    }
}
