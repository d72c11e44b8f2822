"""Runs generated scripts on three nodes, and disturbs the process or the cluster after each batch of records."""

import random
import signal
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from confluent_kafka import Producer

from klamm import Kafka, Lab, binary

from .checks import Checker
from .scripts import PARTITIONS, Message, Script, Traffic, generate_script

NAME = "shop"
STATE_TOPIC = f"_klamm_sql_{NAME}"
TRANSACTION = f"klamm-sql-{NAME}"
PATIENCE = 120
BATCH_RECORDS = 60
HOUR_MS = 3_600_000


class QueryProcess:
    def __init__(self, command: list[str], log: Path) -> None:
        self.log = log
        with log.open("wb") as output:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def await_running(self) -> None:
        deadline = time.monotonic() + PATIENCE
        while f"Running {NAME}" not in self.log.read_text():
            assert self.process.poll() is None, "the process ended during its start"
            assert time.monotonic() < deadline, "the process does not start"
            time.sleep(0.02)

    def expect_exit(self, code: int) -> None:
        assert self.process.wait(PATIENCE) == code, f"{self.log.name}: exit code {self.process.returncode}, not {code}"

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class Run:
    """Between two disturbances, one process is running."""

    def __init__(self, kafka: Kafka, script: Script, chance: random.Random, directory: Path) -> None:
        self.kafka = kafka
        self.chance = chance
        self.directory = directory
        self.file = directory / f"{NAME}.sql"
        self.file.write_text(script.text())
        # Recent, because of retention.
        self.traffic = Traffic(chance, script, (int(time.time() * 1000) // HOUR_MS - 24) * HOUR_MS)
        self.client = {"bootstrap.servers": kafka.bootstrap_servers, "log_level": 0, "retry.backoff.ms": 20}
        self.producer = Producer({**self.client, "enable.idempotence": True, "partitioner": "murmur2_random"})
        self.processes: list[QueryProcess] = []
        # For the id of each event that was written while no process ran: the time at which its backlog began.
        self.backlog_starts: dict[int, int] = {}

    def launch(self, *options: str) -> QueryProcess:
        command = [str(binary()), "sql", "-b", self.kafka.bootstrap_servers, "--file", str(self.file), "--name", NAME]
        self.processes.append(QueryProcess([*command, *options], self.directory / f"{len(self.processes)}.log"))
        return self.processes[-1]

    def send(self, producer: Producer, messages: list[Message]) -> None:
        errors = []
        for message in messages:
            producer.produce(
                message.topic,
                message.value,
                message.key,
                message.partition,
                on_delivery=lambda error, _: errors.append(error),
                timestamp=message.timestamp_ms,
            )
        assert producer.flush(PATIENCE) == 0 and not any(errors), errors

    def write_batch(self) -> None:
        self.send(self.producer, self.traffic.new_customers())
        self.send(self.producer, [self.traffic.event() for _ in range(BATCH_RECORDS)])

    def start_with_backlog(self) -> None:
        first_id = self.traffic.last_id + 1
        start_ms = self.traffic.now_ms
        self.write_batch()
        self.backlog_starts |= dict.fromkeys(range(first_id, self.traffic.last_id + 1), start_ms)
        self.launch().await_running()

    def write_until_hit(self, rule: str) -> Callable[[], None]:
        """Returns what removes the rule."""
        fault = self.kafka.fault(rule)
        self.write_batch()
        fault.hits(1, PATIENCE)
        return fault.remove

    def hold_a_commit(self) -> Callable[[], None]:
        request = self.chance.choice([f"Produce topic={STATE_TOPIC}", f"EndTxn txn={TRANSACTION}"])
        return self.write_until_hit(f"{request} {self.chance.choice(['', 'after'])} hold=commit")

    def kill_in_a_commit(self) -> None:
        release = self.hold_a_commit()
        self.processes[-1].kill()
        release()
        self.start_with_backlog()

    def kill_at_any_time(self) -> None:
        self.write_batch()
        self.processes[-1].kill()
        self.start_with_backlog()

    def stop_gracefully(self) -> None:
        self.write_batch()
        self.processes[-1].process.terminate()
        self.processes[-1].expect_exit(0)
        self.start_with_backlog()

    def fence_a_running_process(self) -> None:
        older = self.processes[-1]
        self.write_batch()
        self.launch().await_running()
        self.write_batch()
        older.expect_exit(1)

    def fence_a_process_that_is_paused_in_a_commit(self) -> None:
        older = self.processes[-1]
        release = self.hold_a_commit()
        older.process.send_signal(signal.SIGSTOP)
        self.launch().await_running()
        release()
        older.process.send_signal(signal.SIGCONT)
        self.write_batch()
        older.expect_exit(1)

    def lose_a_response(self) -> None:
        self.write_until_hit(f"Produce topic={STATE_TOPIC} after cut")()
        self.write_until_hit(f"EndTxn txn={TRANSACTION} after cut")()

    def move_leaders_in_a_commit(self) -> None:
        release = self.hold_a_commit()
        for topic in [STATE_TOPIC, "EVENTS", "CUSTOMERS", "FILTERED", "REKEYED", "JOINED", "TOTALS"]:
            self.kafka.do(f"move-leader topic={topic}")
        self.kafka.do(f"move-coordinator txn={TRANSACTION}")
        release()

    def restart_a_node(self) -> None:
        node = self.chance.randrange(3) + 1
        self.write_batch()
        self.kafka.do(f"stop-node node={node}")
        self.write_until_hit(f"EndTxn txn={TRANSACTION} observe")()
        self.kafka.do(f"start-node node={node}")

    def abort_input(self) -> None:
        producer = Producer({**self.client, "transactional.id": "aborted"})
        producer.init_transactions(PATIENCE)
        producer.begin_transaction()
        self.send(producer, [self.traffic.event() for _ in range(10)])
        self.write_batch()
        producer.abort_transaction(PATIENCE)

    def disturb(self) -> None:
        disturbances = [
            self.kill_in_a_commit,
            self.kill_in_a_commit,
            self.kill_at_any_time,
            self.stop_gracefully,
            self.fence_a_running_process,
            self.fence_a_process_that_is_paused_in_a_commit,
            self.lose_a_response,
            self.move_leaders_in_a_commit,
            self.restart_a_node,
            self.abort_input,
        ]
        self.start_with_backlog()
        for disturbance in self.chance.sample(disturbances, len(disturbances)):
            print(f"  {disturbance.__name__}", flush=True)
            disturbance()
            assert self.processes[-1].process.poll() is None, "the process has ended"

        self.processes[-1].kill()
        self.write_batch()
        self.launch("--until-end").expect_exit(0)


def run_script(lab: Lab, seed: int) -> Counter[str]:
    chance = random.Random(seed)
    script = generate_script(chance)
    topics = {"EVENTS": PARTITIONS, "CUSTOMERS": 2}
    with lab.kafka(topics=topics, nodes=3) as kafka, tempfile.TemporaryDirectory() as directory:
        run = Run(kafka, script, chance, Path(directory))
        try:
            run.disturb()
            return Checker(kafka, f"{NAME}.skipped", run.backlog_starts, Path(directory)).check(script)
        except BaseException:
            print(script.text())
            for process in run.processes:
                print(f"{process.log.name}:\n{process.log.read_text()}")
            print(f"To repeat this script, set KLAMM_SEED={seed}", flush=True)
            raise
        finally:
            for process in run.processes:
                process.kill()


def main(first_seed: str, scripts: str) -> None:
    totals: Counter[str] = Counter()
    with Lab() as lab:
        for seed in range(int(first_seed), int(first_seed) + int(scripts)):
            print(f"seed {seed}", flush=True)
            totals += run_script(lab, seed)

    print(", ".join(f"{count} {what}" for what, count in sorted(totals.items())))
    for what in ["stream rows", "groups", "tombstones", "late", "undecodable", "null_group"]:
        assert totals[what], f"the scripts have no {what}"
