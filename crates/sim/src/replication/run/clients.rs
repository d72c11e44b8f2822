//! Producers and consumers.

use super::super::connection::{Answer, Connection, Ticket};
use super::disks::DiskSpace;
use super::{CLIENTS, Consumer, Planned, Run, TIMEOUT_MS, leader_of, terms};
use crate::replication::broker::{Role, Waiting};
use crate::replication::mutants::Mutant;
use crate::replication::producers::Record;
use crate::runner::Violation;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, Offset};

/// Probability, per million, that a client drops a record.
const DROPS_PER_MILLION: u32 = 20_000;

impl Run {
    /// Closes connections that timed out, and sends the next records.
    pub(super) fn client(&mut self, client: usize) -> Result<(), Violation> {
        let now_ms = self.timeline.now_ms();
        let connections: Vec<(NodeId, usize)> =
            self.clients[client].connections.iter().map(|(id, number)| (*id, *number)).collect();
        for (id, number) in connections {
            let connection = &self.connections[number];
            let is_late = connection.waits_since_ms().is_some_and(|since_ms| now_ms > since_ms + TIMEOUT_MS);
            if is_late || !self.is_running(id, connection.life) {
                self.close(number)?;
            }
        }
        if self.random.chance(DROPS_PER_MILLION) {
            self.clients[client].library.drop_record();
        }
        for partition in 0..self.histories.len() {
            self.produce_to(client, partition);
        }
        let longest = if self.has_faults { self.plan.pause_ms } else { 500 };
        let delay_ms = self.random.between(5, longest.max(6));
        self.timeline.after(delay_ms, Planned::Client { client });
        Ok(())
    }

    /// Sends records to the leader of a partition.
    fn produce_to(&mut self, client: usize, partition: usize) {
        let now_ms = self.timeline.now_ms();
        let leader = self.clients[client].leaders[partition].or_else(|| {
            // The client gets the leader from the metadata of a random broker, which may be outdated.
            let informed = self.random.index(self.brokers.len());
            self.brokers.values().nth(informed).and_then(|broker| leader_of(&broker.image, partition))
        });
        self.clients[client].leaders[partition] = leader;
        let Some(to) = leader else { return };
        for _ in 0..=self.random.below(6) {
            let number = match self.clients[client].connections.get(&to).copied() {
                Some(number) => number,
                None => {
                    let life = self.brokers.get(&to).map_or(0, |broker| broker.life);
                    self.connections.push(Connection::new(client, to, life));
                    self.clients[client].connections.insert(to, self.connections.len() - 1);
                    self.connections.len() - 1
                }
            };
            let in_flight = self.connections[number].unanswered().len();
            let Some(record) = self.clients[client].library.next(partition, to, in_flight) else { return };
            self.connections[number].send(partition, record, now_ms);
            self.transmit(number, false);
        }
    }

    /// Schedules the arrival of the next message on a connection. A lost message ends the connection.
    fn transmit(&mut self, number: usize, back: bool) {
        let connection = &mut self.connections[number];
        let to = connection.to;
        let (from, target) = if back { (to, CLIENTS) } else { (CLIENTS, to) };
        match self.network.send(&mut self.random, from, target)[0].filter(|_| connection.is_connected) {
            Some(delay_ms) => {
                let at_ms = connection.arrival(back, self.timeline.now_ms() + delay_ms);
                let planned = if back {
                    Planned::Produced { connection: number }
                } else {
                    Planned::Produce { to, connection: number }
                };
                self.timeline.at(at_ms, planned);
            }
            None => connection.is_connected = false,
        }
    }

    /// Closes a connection; requests without a response fail.
    fn close(&mut self, number: usize) -> Result<(), Violation> {
        let connection = &mut self.connections[number];
        connection.is_open = false;
        let (client, to) = (connection.client, connection.to);
        let lost = connection.unanswered().to_vec();
        self.clients[client].connections.remove(&to);
        for request in lost {
            let answer = Err(ErrorCode::NetworkException);
            self.client_response(client, request.partition, request.record, answer)?;
        }
        Ok(())
    }

    /// Processes a produce request on a broker.
    pub(super) fn produce(&mut self, to: NodeId, number: usize) -> Result<(), Violation> {
        let (now_ms, rules) = (self.timeline.now_ms(), self.rules);
        let connection = &mut self.connections[number];
        let (life, is_connected) =
            (connection.life, connection.is_connected && self.network.reaches(CLIENTS, to));
        connection.is_connected = is_connected;
        if !is_connected || !self.is_running(to, life) {
            return Ok(());
        }
        let Some((ticket, request)) = self.connections[number].read(number) else { return Ok(()) };
        let Some(broker) = self.brokers.get_mut(&to) else { return Ok(()) };
        let (partition, is_full) = (request.partition, broker.disk_space != DiskSpace::Plenty);
        let terms = terms(now_ms, rules, &broker.brokers);
        let replica = &mut broker.replicas[partition];
        let from = replica.disk.live().log.end();
        if let Err(code) = replica.produce(ticket, request.record, is_full, rules) {
            self.answer(ticket, Err(code));
            return Ok(());
        }
        let history = &mut self.histories[partition];
        history.appended(replica.disk.live(), from)?;
        replica.advance(&terms, rules.mutant, history)?;
        self.replica_changed(to, partition)
    }

    /// Sends the response of a broker.
    pub(super) fn answer(&mut self, ticket: Ticket, answer: Answer) {
        for _ in 0..self.connections[ticket.connection].answer(ticket, answer) {
            self.transmit(ticket.connection, true);
        }
    }

    /// Fails requests to a leader that was replaced.
    pub(super) fn refuse(&mut self, refused: Vec<Waiting>) {
        for waiting in refused {
            self.answer(waiting.ticket, Err(ErrorCode::NotLeaderOrFollower));
        }
    }

    /// Processes a response on a producer.
    pub(super) fn produced(&mut self, number: usize) -> Result<(), Violation> {
        let connection = &mut self.connections[number];
        connection.is_connected &= self.network.reaches(connection.to, CLIENTS);
        if !connection.is_connected || !connection.is_open {
            return Ok(());
        }
        let client = connection.client;
        let Some((request, answer)) = connection.receive() else { return Ok(()) };
        self.client_response(client, request.partition, request.record, answer)
    }

    fn client_response(
        &mut self,
        client: usize,
        partition: usize,
        record: Record,
        answer: Answer,
    ) -> Result<(), Violation> {
        if answer.is_err() {
            self.clients[client].leaders[partition] = None;
        }
        let answer_code = match answer {
            Ok(-1) => Err(ErrorCode::DuplicateSequenceNumber),
            other => other.map(drop),
        };
        let stored = self.clients[client].library.answered(partition, record, answer_code)?;
        for count in stored {
            let offset = answer.ok().filter(|offset| *offset >= 0 && count == record.count);
            self.histories[partition].acknowledge((record.sent.producer_id, count), offset)?;
            self.counts.acknowledged += 1;
            self.clients[client].stored[partition] += 1;
        }
        Ok(())
    }

    /// Reads the next records from any replica, or records from an earlier offset.
    pub(super) fn consume(&mut self, consumer: usize) -> Result<(), Violation> {
        let Consumer { partition, position } = self.consumers[consumer];
        let delay_ms = self.random.between(5, 500);
        self.timeline.after(delay_ms, Planned::Consumer { consumer });
        let from = if self.random.chance(200_000) { self.random.between(0, position) } else { position };
        let place = self.random.index(self.brokers.len());
        let Some(broker) = self.brokers.values().nth(place).filter(|broker| broker.up) else { return Ok(()) };
        let replica = &broker.replicas[partition];
        if matches!(replica.role, Role::Offline) {
            return Ok(());
        }
        let log = &replica.disk.live().log;
        let up_to: Offset = if self.rules.mutant == Some(Mutant::ReadsUncommitted) {
            log.end()
        } else {
            replica.high_watermark
        };
        for (offset, entry) in log.range(from, up_to.min(from + 5)) {
            self.histories[partition].read(offset, entry.content)?;
            self.counts.consumed += 1;
            self.consumers[consumer].position = position.max(offset + 1);
        }
        Ok(())
    }
}
