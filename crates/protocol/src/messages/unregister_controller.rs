//! UnregisterController (94), which the crate lacks.

use crate::schema::schema;

schema! {
    /// Removes the registration of a controller that is permanently gone (KIP-1312).
    pub struct UnregisterControllerRequest, versions 0..=0, flexible 0.. {
        controller_id: i32,
    }

    pub struct UnregisterControllerResponse, versions 0..=0, flexible 0.. {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<String>,
    }
}
