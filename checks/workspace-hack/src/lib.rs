//! Cargo enables only the features that the selected packages need, so each `cargo test -p` would compile its own
//! variant of the dependencies. Every package has this crate as a dev-dependency, and this crate needs them all.
//! Release builds do not see it.
