//! Rebalancing of partitions and decommissioning of nodes.
