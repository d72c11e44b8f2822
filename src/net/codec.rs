//! Framing: a length of four bytes, then that many bytes.

use std::io;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio_util::codec::Decoder;

/// Memory reserved for a frame before its bytes arrive. A client that sends only a length must not cost much.
const RESERVE_BYTES_MAX: usize = 1024 * 1024;

/// Read buffers above this size are released after a frame: an idle connection must not keep the memory of its
/// largest request.
const KEPT_BUFFER_BYTES_MAX: usize = 64 * 1024;

/// Event of a decoder.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Inbound {
    /// Length of the next frame. The reader may wait for memory before it goes on.
    Announced(usize),
    /// Complete frame without its length.
    Frame(Bytes),
}

/// Reason why a connection cannot be read any further.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("invalid frame size {0}, expected 1 to {1}{hint}", hint = other_protocol(*.0))]
    Length(i32, usize),
}

/// Explanation where the first bytes are those of another protocol.
pub(super) fn other_protocol(length: i32) -> &'static str {
    match length.to_be_bytes() {
        [0x16, 3, ..] => ": the client speaks TLS, and this listener does not",
        [b'G', b'E', b'T', b' '] | [b'H', b'E', b'A', b'D'] | [b'P', b'O', b'S', b'T'] => {
            ": the client speaks HTTP, which is served on the --admin-listen port"
        }
        _ => "",
    }
}

/// Splits the byte stream of a client into frames (`NetworkReceive`).
#[derive(Debug)]
pub(super) struct FrameCodec {
    frame_bytes_max: usize,
    announced: Option<usize>,
}

impl FrameCodec {
    /// `frame_bytes_max` is `socket.request.max.bytes`.
    pub(super) fn new(frame_bytes_max: usize) -> Self {
        Self { frame_bytes_max, announced: None }
    }

    fn read_length(&mut self, source: &mut BytesMut) -> Result<Option<Inbound>, FrameError> {
        if source.len() < 4 {
            return Ok(None);
        }
        let length = source.get_i32();
        match usize::try_from(length) {
            Ok(bytes) if bytes > 0 && bytes <= self.frame_bytes_max => {
                self.announced = Some(bytes);
                Ok(Some(Inbound::Announced(bytes)))
            }
            _ => Err(FrameError::Length(length, self.frame_bytes_max)),
        }
    }
}

impl Decoder for FrameCodec {
    type Item = Inbound;
    type Error = FrameError;

    fn decode(&mut self, source: &mut BytesMut) -> Result<Option<Inbound>, FrameError> {
        let Some(length) = self.announced else { return self.read_length(source) };
        if source.len() < length {
            // The buffer grows with the received bytes, not with the announced length.
            let ahead = source.len().max(RESERVE_BYTES_MAX);
            source.reserve((length - source.len()).min(ahead));
            return Ok(None);
        }
        self.announced = None;
        let frame = source.split_to(length).freeze();
        if length > KEPT_BUFFER_BYTES_MAX {
            *source = BytesMut::from(&source[..]);
        }
        Ok(Some(Inbound::Frame(frame)))
    }

    /// The end of the stream within a frame is not an error: a client that closes does not expect a response.
    fn decode_eof(&mut self, source: &mut BytesMut) -> Result<Option<Inbound>, FrameError> {
        let item = self.decode(source)?;
        if item.is_none() {
            source.clear();
        }
        Ok(item)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use super::*;

    #[test]
    fn decodes_frames_split_at_any_byte() {
        let stream = b"\0\0\0\x03abc\0\0\0\x01d";
        for cut in 0..stream.len() {
            let mut codec = FrameCodec::new(100);
            let mut frames = Vec::new();
            let mut source = BytesMut::new();
            for part in [&stream[..cut], &stream[cut..]] {
                source.extend_from_slice(part);
                while let Some(item) = codec.decode(&mut source).unwrap() {
                    if let Inbound::Frame(frame) = item {
                        frames.push(frame);
                    }
                }
            }
            assert_eq!(frames, [&b"abc"[..], b"d"]);
        }
    }

    #[test]
    fn rejects_lengths_out_of_bounds() {
        for length in [0, -1, i32::MIN, 101] {
            let mut source = BytesMut::from(&length.to_be_bytes()[..]);
            assert!(
                matches!(FrameCodec::new(100).decode(&mut source), Err(FrameError::Length(..))),
                "{length}"
            );
        }
    }

    #[test]
    fn a_length_alone_reserves_little_memory() {
        let mut codec = FrameCodec::new(100 << 20);
        let mut source = BytesMut::from(&(100_i32 << 20).to_be_bytes()[..]);
        assert_eq!(codec.decode(&mut source).unwrap(), Some(Inbound::Announced(100 << 20)));
        assert_eq!(codec.decode(&mut source).unwrap(), None);
        assert!(source.capacity() <= 2 * RESERVE_BYTES_MAX, "{}", source.capacity());
    }

    #[test]
    fn releases_the_buffer_of_a_large_frame() {
        let mut codec = FrameCodec::new(100 << 20);
        let mut source = BytesMut::from(&(1_i32 << 20).to_be_bytes()[..]);
        source.resize(4 + (1 << 20), 7);
        source.extend_from_slice(b"\0\0");
        codec.decode(&mut source).unwrap();
        assert!(matches!(codec.decode(&mut source).unwrap(), Some(Inbound::Frame(_))));
        assert_eq!(&source[..], b"\0\0");
        assert!(source.capacity() < 1024);
    }
}
