//! Suspends retention for every restored topic, until an operator releases it.
//!
//! What retention would delete depends on the time of each start, and on the configuration of every node that joins. A
//! restore knows neither, so it holds everything.

use std::io::{self, Write};

use crate::error::Result;
use crate::founding::set_for_cluster;
use klamm_config::dynamic::{RELEASE_RETENTION, RETENTION_HOLD};
use klamm_metadata::Image;
use klamm_metadata::image::may_be_tiered;

/// A longer list does not fit into a metadata record, and becomes `*`.
const LIST_BYTES_MAX: usize = 32_000;

/// Holds all topics but the cluster's own, and returns their number.
pub(crate) fn hold(image: &mut Image) -> Result<usize> {
    let names: Vec<_> =
        image.topics.iter().map(|topic| &*topic.name).filter(|name| may_be_tiered(name)).collect();
    let (count, list) = (names.len(), names.join(","));
    if count > 0 {
        set_for_cluster(image, RETENTION_HOLD, Some(if list.len() > LIST_BYTES_MAX { "*" } else { &list }))?;
    }
    Ok(count)
}

/// Reports the hold of this many topics, if there are any.
pub(crate) fn report(output: &mut (dyn Write + Send), count: usize) -> io::Result<()> {
    if count == 0 {
        return Ok(());
    }
    writeln!(
        output,
        "Retention is on hold for the {count} restored topic(s), so they grow until you release it.\n\
         Once all nodes run, the retention settings are right and the consumers have caught up, run `{RELEASE_RETENTION}`."
    )
}
