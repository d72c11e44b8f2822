//! Online backup and restore of a node.
