//! Lines of a stream of bytes. They end as in Java: with `\n`, `\r` or both.

/// Bytes that the search for a line break compares at once.
const BLOCK_BYTES: usize = 32;

/// Splits chunks into lines.
#[derive(Debug, Default)]
pub struct LineSplitter {
    buffer: Vec<u8>,
    /// Start of the next line in the buffer.
    start: usize,
    /// Length of the part of that line that is known to have no line break.
    searched: usize,
    is_after_return: bool,
    line_breaks: u64,
    first_lone_return: Option<u64>,
    has_ended: bool,
}

impl LineSplitter {
    pub fn push(&mut self, chunk: &[u8]) {
        self.buffer.drain(..self.start);
        self.start = 0;
        self.buffer.extend_from_slice(chunk);
    }

    /// Ends the input, whose last line needs no line break.
    pub fn end(&mut self) {
        self.has_ended = true;
    }

    /// Takes the next complete line, without its line break.
    pub fn pop(&mut self) -> Option<&[u8]> {
        let first = *self.buffer.get(self.start)?;
        self.first_lone_return = self.first_lone_return();
        if self.is_after_return && first == b'\n' {
            self.start += 1;
        }
        self.is_after_return = false;

        let rest = &self.buffer[self.start..];
        if let Some(index) = find_line_break(&rest[self.searched..]) {
            let length = self.searched + index;
            self.is_after_return = rest[length] == b'\r';
            self.line_breaks += 1;
            self.start += length + 1;
            self.searched = 0;
            return Some(&rest[..length]);
        }

        if self.has_ended && !rest.is_empty() {
            self.start = self.buffer.len();
            self.searched = 0;
            return Some(rest);
        }
        self.searched = rest.len();
        None
    }

    /// Number of the first line that has ended with only `\r`, which Unix tools do not count as a line break.
    pub fn first_lone_return(&self) -> Option<u64> {
        let is_last_lone =
            self.is_after_return && self.buffer.get(self.start).is_some_and(|next| *next != b'\n');
        self.first_lone_return.or(is_last_lone.then_some(self.line_breaks))
    }

    /// Length of the line that has not ended yet, once all others are taken.
    pub fn partial_bytes(&self) -> usize {
        self.buffer.len() - self.start
    }
}

fn find_line_break(bytes: &[u8]) -> Option<usize> {
    let is_break = |byte: &u8| matches!(byte, b'\n' | b'\r');

    let mut start = 0;
    for block in bytes.as_chunks::<BLOCK_BYTES>().0 {
        // Unlike `any`, this has no early exit, so the compiler uses SIMD instructions.
        if block.iter().fold(false, |found, byte| found | is_break(byte)) {
            break;
        }
        start += BLOCK_BYTES;
    }
    bytes[start..].iter().position(is_break).map(|index| start + index)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take_all(splitter: &mut LineSplitter, lines: &mut Vec<Vec<u8>>) {
        while let Some(line) = splitter.pop() {
            lines.push(line.to_vec());
        }
    }

    #[test]
    fn lines_do_not_depend_on_the_chunks() {
        let long = "x".repeat(3 * BLOCK_BYTES + 5);
        let input = format!("a\r\n\nü\rb\r\r{long}\r\n{long}\nlast");
        for size in 1..=input.len() {
            let mut splitter = LineSplitter::default();
            let mut lines = Vec::new();
            for chunk in input.as_bytes().chunks(size) {
                splitter.push(chunk);
                take_all(&mut splitter, &mut lines);
            }
            assert_eq!(splitter.partial_bytes(), 4);

            splitter.end();
            take_all(&mut splitter, &mut lines);
            assert_eq!(lines, ["a", "", "ü", "b", "", &long, &long, "last"].map(str::as_bytes), "{size}");
        }
    }

    #[test]
    fn a_return_is_lone_unless_a_line_feed_follows_in_any_chunk() {
        for (input, expected) in
            [("a\nb\n", None), ("a\r\nb\r\n", None), ("a\rb\rc", Some(1)), ("a\r\nb\r\r\nc", Some(2))]
        {
            for size in 1..=input.len() {
                let mut splitter = LineSplitter::default();
                for chunk in input.as_bytes().chunks(size) {
                    splitter.push(chunk);
                    take_all(&mut splitter, &mut Vec::new());
                }
                assert_eq!(splitter.first_lone_return(), expected, "{input:?} in chunks of {size}");
            }
        }
    }

    #[test]
    fn a_lone_return_is_known_before_the_next_line_is_taken() {
        let mut splitter = LineSplitter::default();
        splitter.push(b"a\rb\n");
        splitter.pop();
        assert_eq!(splitter.first_lone_return(), Some(1));
    }

    #[test]
    fn a_final_line_break_starts_no_line() {
        for input in ["a\n", "a\r", "a\r\n"] {
            let mut splitter = LineSplitter::default();
            let mut lines = Vec::new();
            splitter.push(input.as_bytes());
            splitter.end();
            take_all(&mut splitter, &mut lines);
            assert_eq!(lines, [b"a"], "{input:?}");
        }
    }
}
