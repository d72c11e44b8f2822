//! The process whose CPU is the floor.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::Floor;
use super::traffic::Crowd;
use crate::server::{SETTLED_BYTES, settle, unnamed_file};

/// Size of a write to the file, as of a usual batch.
const WRITE_BYTES: usize = 65_536;
/// Size of the file that is read again and again: more than the caches of a processor hold.
const CONSUMED_BYTES: u64 = 256 << 20;
/// Alignment of large buffers. Some processors take several times as long to copy a page to an address between these.
const ALIGNMENT: usize = 64;

/// Does the work of a floor for one client until that closes its connections. Prints the address for it first.
///
/// # Errors
/// If a file in `directory` cannot be written, or a connection breaks.
pub fn serve(floor: Floor, directory: &Path) -> io::Result<()> {
    let file = match floor {
        Floor::Produce => {
            settle(directory, SETTLED_BYTES)?;
            unnamed_file(directory, 0)?
        }
        Floor::Consume => unnamed_file(directory, CONSUMED_BYTES)?,
        Floor::Requests { .. } => unnamed_file(directory, 0)?,
    };
    let listener = TcpListener::bind(("127.0.0.1", 0))?;
    writeln!(io::stdout(), "{}", listener.local_addr()?)?;
    work(floor, &listener, &file)
}

/// Writes requests to the file, or reads answers from it, again from its start after its end.
fn work(floor: Floor, listener: &TcpListener, mut file: &File) -> io::Result<()> {
    let (request_bytes, answer_bytes) = floor.sizes();
    let served = match floor {
        Floor::Produce => answer_all(listener, floor, |request, answer| {
            let mut crc = 0;
            for piece in request.chunks(WRITE_BYTES) {
                crc = crc32c::crc32c_append(crc, piece);
                file.write_all(piece)?;
            }
            answer[..4].copy_from_slice(&crc.to_be_bytes());
            Ok(())
        }),
        Floor::Consume => {
            let mut positions = (0..file.metadata()?.len()).step_by(answer_bytes).cycle();
            answer_all(listener, floor, |_, answer| {
                file.read_exact_at(answer, positions.next().unwrap_or_default())
            })
        }
        Floor::Requests { connections } => {
            let accepted = (0..connections).map(|_| Ok(listener.accept()?.0));
            Crowd::new(accepted)?.reply(request_bytes, &vec![0; answer_bytes], || true).map(drop)
        }
    };
    served.or_else(|error| if error.kind() == io::ErrorKind::UnexpectedEof { Ok(()) } else { Err(error) })
}

/// Accepts a connection and answers its requests, in buffers that are used again.
///
/// # Errors
/// [`io::ErrorKind::UnexpectedEof`] once the client has closed the connection.
fn answer_all(
    listener: &TcpListener,
    floor: Floor,
    mut fill: impl FnMut(&[u8], &mut [u8]) -> io::Result<()>,
) -> io::Result<()> {
    let (request_bytes, answer_bytes) = floor.sizes();
    let (mut request, mut answer) = (vec![0; request_bytes + ALIGNMENT], vec![0; answer_bytes + ALIGNMENT]);
    let (request, answer) = (aligned(&mut request, request_bytes), aligned(&mut answer, answer_bytes));
    let (mut stream, _) = listener.accept()?;
    stream.set_nodelay(true)?;
    loop {
        stream.read_exact(request)?;
        fill(request, answer)?;
        stream.write_all(answer)?;
    }
}

fn aligned(buffer: &mut [u8], length: usize) -> &mut [u8] {
    let start = buffer.as_ptr().align_offset(ALIGNMENT);
    &mut buffer[start..start + length]
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;
    use std::thread;

    use super::super::traffic::request_all;
    use super::*;
    use crate::load::Limit;

    /// Runs a client beside the server, which must end without an error after it.
    fn with_server(
        floor: Floor,
        content: &[u8],
        client: impl FnOnce(&mut dyn FnMut() -> io::Result<TcpStream>),
    ) {
        let mut file = unnamed_file(&std::env::temp_dir(), 0).expect("a file");
        file.write_all(content).expect("a written file");
        let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
        let address = listener.local_addr().expect("a bound address");
        thread::scope(|scope| {
            let server = scope.spawn(|| work(floor, &listener, &file));
            client(&mut || TcpStream::connect(address));
            server.join().expect("no panic").expect("an end without an error");
        });
    }

    #[test]
    fn an_answer_to_a_large_request_has_its_checksum() {
        with_server(Floor::Produce, &[], |connect| {
            let mut stream = connect().expect("a connection");
            let (request_bytes, answer_bytes) = Floor::Produce.sizes();
            let request: Vec<u8> = (0..=250).cycle().take(request_bytes).collect();
            let mut answer = vec![0; answer_bytes];
            stream.write_all(&request).expect("a sent request");
            stream.read_exact(&mut answer).expect("an answer");
            assert_eq!(answer[..4], crc32c::crc32c(&request).to_be_bytes());
            let answers = request_all(&mut stream, Floor::Produce.sizes(), &Limit::new(3_600.0, 2));
            assert_eq!(answers.expect("answers"), 7, "two beyond those in flight");
        });
    }

    #[test]
    fn a_file_is_sent_again_from_its_start_after_its_end() {
        let (request_bytes, answer_bytes) = Floor::Consume.sizes();
        let content = [vec![1; answer_bytes], vec![2; answer_bytes]].concat();
        with_server(Floor::Consume, &content, |connect| {
            let mut stream = connect().expect("a connection");
            let mut answer = vec![0; answer_bytes];
            for expected in [1, 2, 1] {
                stream.write_all(&vec![0; request_bytes]).expect("a sent request");
                stream.read_exact(&mut answer).expect("an answer");
                assert!(answer.iter().all(|byte| *byte == expected));
            }
        });
    }

    #[test]
    fn small_requests_are_answered_on_all_connections() {
        let floor = Floor::Requests { connections: 3 };
        with_server(floor, &[], |connect| {
            let mut crowd = Crowd::new((0..3).map(|_| connect())).expect("connections");
            let answers = crowd.request_all(floor.sizes(), &Limit::new(3_600.0, 10));
            assert_eq!(answers.expect("answers"), 13, "ten beyond those in flight");
        });
    }
}
