//! Connections of producers: requests and responses arrive in order, or the connection fails.

use std::collections::VecDeque;

use super::producers::Record;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, Offset};

/// Request with one batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) partition: usize,
    pub(super) record: Record,
    since_ms: i64,
}

/// Offset of the record, -1 if it is a duplicate whose offset is no longer known, or the error.
pub(super) type Answer = Result<Offset, ErrorCode>;

/// Identifies a request that a broker answers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ticket {
    pub(super) connection: usize,
    number: usize,
}

/// Connection of a producer to a broker.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) client: usize,
    pub(super) to: NodeId,
    /// Process of the broker that accepted the connection.
    pub(super) life: u32,
    /// False once a message was lost; nothing arrives any more then.
    pub(super) is_connected: bool,
    /// True until the client closes the connection.
    pub(super) is_open: bool,
    /// All requests that were sent.
    requests: Vec<Request>,
    /// Number of requests that the broker has read, of responses that it has sent, and of responses that have
    /// arrived.
    read: usize,
    answered: usize,
    received: usize,
    /// Responses to the requests that the broker has read; `None` while one is pending.
    answers: VecDeque<Option<Answer>>,
    /// Arrival time of the last message in each direction.
    arrives_ms: [i64; 2],
    sent_back: VecDeque<Answer>,
}

impl Connection {
    pub(super) fn new(client: usize, to: NodeId, life: u32) -> Self {
        Self {
            client,
            to,
            life,
            is_connected: true,
            is_open: true,
            requests: Vec::new(),
            read: 0,
            answered: 0,
            received: 0,
            answers: VecDeque::new(),
            arrives_ms: [0; 2],
            sent_back: VecDeque::new(),
        }
    }

    /// Arrival time of a message that is sent now: not before earlier ones.
    pub(super) fn arrival(&mut self, back: bool, at_ms: i64) -> i64 {
        let last_ms = &mut self.arrives_ms[usize::from(back)];
        *last_ms = at_ms.max(*last_ms);
        *last_ms
    }

    pub(super) fn send(&mut self, partition: usize, record: Record, since_ms: i64) {
        self.requests.push(Request { partition, record, since_ms });
    }

    /// Returns the next request for the broker.
    pub(super) fn read(&mut self, connection: usize) -> Option<(Ticket, Request)> {
        let request = *self.requests.get(self.read)?;
        let ticket = Ticket { connection, number: self.read };
        self.read += 1;
        self.answers.push_back(None);
        Some((ticket, request))
    }

    /// Stores a response; returns how many can be sent now, as they are sent in the order of the requests.
    pub(super) fn answer(&mut self, ticket: Ticket, answer: Answer) -> usize {
        if let Some(place) = ticket.number.checked_sub(self.answered).and_then(|at| self.answers.get_mut(at))
        {
            *place = Some(answer);
        }
        let before = self.answered;
        while let Some(Some(answer)) = self.answers.front().copied() {
            self.answers.pop_front();
            self.sent_back.push_back(answer);
            self.answered += 1;
        }
        self.answered - before
    }

    /// Returns the next response for the client.
    pub(super) fn receive(&mut self) -> Option<(Request, Answer)> {
        let answer = self.sent_back.pop_front()?;
        let request = *self.requests.get(self.received)?;
        self.received += 1;
        Some((request, answer))
    }

    /// Requests without a response.
    pub(super) fn unanswered(&self) -> &[Request] {
        &self.requests[self.received..]
    }

    /// Time at which the oldest request without a response was sent.
    pub(super) fn waits_since_ms(&self) -> Option<i64> {
        self.unanswered().first().map(|request| request.since_ms)
    }
}
