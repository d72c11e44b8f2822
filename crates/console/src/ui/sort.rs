//! The order of a list, which a click on a column changes.

use maud::{Html, html};

use crate::error::{Error, Result};
use crate::visit::Visit;

/// The parameter `sort`: a key, with `-` for the descending order.
#[derive(Clone, Copy)]
pub(crate) struct Sort<'a> {
    visit: &'a Visit,
    /// For each column; empty if it has no order.
    keys: &'static [&'static str],
    pub(crate) key: &'a str,
    is_descending: bool,
}

impl<'a> Sort<'a> {
    /// The first key is the default.
    pub(crate) fn parse(visit: &'a Visit, keys: &'static [&'static str]) -> Result<Self> {
        let given = visit.form.get("sort").unwrap_or(keys[0]);
        let key = given.strip_prefix('-').unwrap_or(given);
        let sortable: Vec<_> = keys.iter().copied().filter(|key| !key.is_empty()).collect();
        if !sortable.contains(&key) {
            let sortable = sortable.join(", ");
            return Err(Error::invalid(format!(
                "sort: expected one of {sortable}, with - in front to reverse it."
            )));
        }
        Ok(Self { visit, keys, key, is_descending: key != given })
    }

    /// Equal items keep their order.
    pub(crate) fn apply<T>(self, items: &mut [T], compare: impl Fn(&T, &T) -> std::cmp::Ordering) {
        items.sort_by(
            |left, right| if self.is_descending { compare(right, left) } else { compare(left, right) },
        );
    }

    /// The positions of all ranks, in the order of [`Self::apply`] up to `count`. That takes linear time for a list's first pages.
    pub(crate) fn positions(self, ranks: impl Iterator<Item = i64>, count: usize) -> Vec<usize> {
        let mut all: Vec<_> =
            ranks.map(|rank| if self.is_descending { !rank } else { rank }).zip(0..).collect();
        let count = count.min(all.len());
        if count < all.len() {
            all.select_nth_unstable(count);
        }
        all[..count].sort_unstable();
        all.into_iter().map(|(_, position)| position).collect()
    }

    /// The head of a column that has an order. The first click puts the largest numbers first.
    pub(super) fn head(self, index: usize, label: &str, has_numbers: bool) -> Option<Html> {
        let key = *self.keys.get(index).filter(|key| !key.is_empty())?;
        let order = (key == self.key).then_some(if self.is_descending { "descending" } else { "ascending" });
        let descends = if order.is_some() { !self.is_descending } else { has_numbers };
        let next = format!("{}{key}", if descends { "-" } else { "" });
        Some(html! {
            th.number[has_numbers] scope="col" aria-sort=[order] { a href=(self.visit.url(&[("sort", &next), ("page", "")])) { (label) } }
        })
    }
}
