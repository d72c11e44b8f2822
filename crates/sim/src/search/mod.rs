//! Search through every schedule of a small quorum. It uses the nodes and invariants of [`super::quorum`], but
//! instead of random events it tries all possible ones from each state, until there is no new state.
//!
//! - `state`: nodes, messages and remaining faults; the events that are possible next;
//! - `canonical`: detection of equal states; `explore`: the search; `scopes`: the searches and their limits.

mod canonical;
mod explore;
mod scopes;
mod state;

#[cfg(test)]
mod tests;
