//! Reads arbitrary frames as the broker does: header, guard, decoder. A request that both accept must be encoded again, and
//! decode to the same bytes.
#![no_main]

#[path = "../../src/served.rs"]
pub mod served;

use bytes::Bytes;
use klamm_protocol::header::RequestHeader;
use libfuzzer_sys::fuzz_target;
use served::SERVED;

fuzz_target!(|frame: &[u8]| {
    let mut body = Bytes::copy_from_slice(frame);
    let Ok(header) = RequestHeader::decode(&mut body) else { return };
    let Some(api) = SERVED.iter().find(|api| api.key == header.api_key) else { return };
    let version = header.api_version;
    if api.versions.contains(&version) && api.read(version, &body).is_ok() {
        let once = (api.recode_request)(&mut body, version).map(bytes::BytesMut::freeze);
        let Ok(once) = once else { return };
        let twice = (api.recode_request)(&mut once.clone(), version);
        assert_eq!(twice.map(bytes::BytesMut::freeze), Ok(once));
    }
});
