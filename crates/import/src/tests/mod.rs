//! Imports of small directories that the tests write.

mod damage;
mod first_start;
mod kafka;
mod kills;
mod logs;
mod node;
mod parsers;
