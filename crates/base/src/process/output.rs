//! Standard output and standard error without blocking on their readers.
//!
//! A terminal may be closed, the reader of a pipe may end or sleep, a disk may be full: none of them may stop
//! klamm. Each output has a writer thread with a bounded buffer. Lines that do not fit or cannot be written are
//! counted, and the number is logged as soon as lines can be written again.

use std::io::{self, ErrorKind, Write};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// Size of the buffer: a burst of some ten thousand lines.
const BUFFER_BYTES_MAX: usize = 4 << 20;
/// Pause of the writer when the output is full and non-blocking, as a parent process may have set it up.
const FULL_REST: Duration = Duration::from_millis(10);
/// Timeout for writing the last lines before the process exits.
const FLUSH_MAX: Duration = Duration::from_secs(1);

static STDOUT: OnceLock<Lines> = OnceLock::new();
static STDERR: OnceLock<Lines> = OnceLock::new();

/// Standard output: results of commands.
pub fn stdout() -> &'static Lines {
    STDOUT.get_or_init(|| Lines::to("stdout", io::stdout()))
}

/// Standard error: the log, and errors that end klamm.
pub fn stderr() -> &'static Lines {
    STDERR.get_or_init(|| Lines::to("stderr", io::stderr()))
}

/// Waits until the buffered lines are written, up to [`FLUSH_MAX`]: there may be no reader.
pub fn flush() {
    let until = Instant::now() + FLUSH_MAX;
    // An output that was never used has nothing to write.
    [&STDOUT, &STDERR].into_iter().filter_map(OnceLock::get).for_each(|lines| lines.flush(until));
}

/// Buffered lines of one output.
pub struct Lines {
    shared: Arc<OutputChannel>,
}

#[derive(Default)]
struct OutputChannel {
    queue: Mutex<OutputQueue>,
    work: Condvar,
    done: Condvar,
}

#[derive(Default)]
struct OutputQueue {
    waiting: Vec<u8>,
    is_writing: bool,
    /// Lines lost since the log last reported them.
    lost: usize,
}

impl Lines {
    fn to(name: &'static str, output: impl Write + Send + 'static) -> Self {
        let shared = Arc::new(OutputChannel::default());
        let for_thread = Arc::clone(&shared);
        let run = move || for_thread.run(name, output);
        // Without threads nothing of klamm runs; then the lines are lost too.
        let _ = thread::Builder::new().name(format!("klamm-{name}")).spawn(run);
        Self { shared }
    }

    /// Appends one or more lines to the buffer. A missing line feed at the end is added.
    pub fn say(&self, text: &str) {
        let mut queue = self.shared.queue.lock();
        if queue.waiting.len() + text.len() >= BUFFER_BYTES_MAX {
            queue.lost += count(text.as_bytes()).max(1);
            return;
        }
        queue.waiting.extend_from_slice(text.as_bytes());
        if !text.ends_with('\n') {
            queue.waiting.push(b'\n');
        }
        drop(queue);
        self.shared.work.notify_one();
    }

    fn flush(&self, until: Instant) {
        let mut queue = self.shared.queue.lock();
        while queue.is_writing || !queue.waiting.is_empty() {
            if self.shared.done.wait_until(&mut queue, until).timed_out() {
                return;
            }
        }
    }
}

/// Writer for the tracing subscriber, which hands over whole lines.
impl Write for &Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.say(&String::from_utf8_lossy(line));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl OutputChannel {
    fn run(&self, name: &str, mut output: impl Write) {
        // True if a line was written in part: the next one must not continue it.
        let mut is_cut = false;
        loop {
            let mut lines = self.next();
            if is_cut {
                lines.insert(0, b'\n');
            }
            let written = write(&mut output, &lines);
            let (before, behind) = lines.split_at(written);
            if written > 0 {
                is_cut = !before.ends_with(b"\n");
            }
            let lost = {
                let mut queue = self.queue.lock();
                queue.lost += count(behind);
                if behind.is_empty() { std::mem::take(&mut queue.lost) } else { 0 }
            };
            if lost > 0 {
                tracing::warn!(output = name, lines = lost, "lost log lines");
            }
        }
    }

    /// Waits for lines and takes all of them.
    fn next(&self) -> Vec<u8> {
        let mut queue = self.queue.lock();
        queue.is_writing = false;
        while queue.waiting.is_empty() {
            self.done.notify_all();
            self.work.wait(&mut queue);
        }
        queue.is_writing = true;
        std::mem::take(&mut queue.waiting)
    }
}

fn count(text: &[u8]) -> usize {
    text.iter().filter(|byte| **byte == b'\n').count()
}

/// Writes until everything is written or the output fails. Returns the number of bytes written.
fn write(output: &mut impl Write, lines: &[u8]) -> usize {
    let mut written = 0;
    while written < lines.len() {
        match output.write(&lines[written..]) {
            Ok(0) => break,
            Ok(bytes) => written += bytes,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(FULL_REST),
            Err(_) => break,
        }
    }
    // Standard output buffers an unfinished line.
    let _ = output.flush();
    written
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{self, Receiver, Sender};

    use super::*;

    /// Output whose result of each write is scripted.
    struct Scripted {
        results: Receiver<io::Result<usize>>,
        written: Sender<Vec<u8>>,
    }

    impl Write for Scripted {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let taken = self.results.recv().unwrap_or(Ok(usize::MAX))?.min(bytes.len());
            let _ = self.written.send(bytes[..taken].to_vec());
            Ok(taken)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn scripted() -> (Lines, Sender<io::Result<usize>>, Receiver<Vec<u8>>) {
        let ((result, results), (written, output)) = (mpsc::channel(), mpsc::channel());
        (Lines::to("test", Scripted { results, written }), result, output)
    }

    const ALL: io::Result<usize> = Ok(usize::MAX);

    #[test]
    fn writes_again_after_a_failed_write() {
        let (lines, result, output) = scripted();
        let next = || String::from_utf8_lossy(&output.recv().unwrap_or_default()).into_owned();
        let soon = || Instant::now() + Duration::from_secs(60);
        lines.say("first");
        for answer in [Err(ErrorKind::Interrupted.into()), Ok(2), Err(ErrorKind::StorageFull.into())] {
            assert!(result.send(answer).is_ok());
        }
        assert_eq!(next(), "fi");
        lines.flush(soon());
        assert_eq!(lines.shared.queue.lock().lost, 1);
        lines.say("second\n");
        for answer in [Err(ErrorKind::WouldBlock.into()), ALL] {
            assert!(result.send(answer).is_ok());
        }
        assert_eq!(next(), "\nsecond\n", "the next line begins on its own");
        lines.flush(soon());
        assert_eq!(lines.shared.queue.lock().lost, 0, "logged");
        lines.say("third");
        assert!(result.send(ALL).is_ok());
        assert_eq!(next(), "third\n");
    }

    #[test]
    fn a_sleeping_reader_blocks_nobody() {
        let (lines, result, output) = scripted();
        let line = "x".repeat(BUFFER_BYTES_MAX / 4 - 1);
        for _ in 0..16 {
            lines.say(&line);
        }
        lines.flush(Instant::now());
        let lost = lines.shared.queue.lock().lost;
        assert!((8..16).contains(&lost), "{lost}");
        drop(result);
        let mut bytes = 0;
        while bytes < (16 - lost) * (line.len() + 1) {
            bytes += output.recv().map_or(0, |written| written.len());
        }
        lines.flush(Instant::now() + Duration::from_secs(60));
        assert_eq!(lines.shared.queue.lock().lost, 0);
    }
}
