//! DeleteGroups (42). The crate's response lacks version 3, which explains errors.

use crate::schema::schema;

schema! {
    pub struct DeleteGroupsResponse, versions 0..=3, flexible 2.. {
        throttle_time_ms: i32,
        results: Vec<DeletableGroupResult>,
    }

    pub struct DeletableGroupResult {
        group_id: String,
        error_code: i16,
        error_message: Option<String> [3.., ignorable] = None,
    }
}
