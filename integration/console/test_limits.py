"""Large and incomplete input: results are whole, or refused."""

import http.client
import itertools
import json
import subprocess
from urllib.parse import urlencode

import pytest
from nodes import TIMEOUT, Clients, send, started, until


def test_records_of_a_batch_that_inflates_beyond_one_step_are_read_once(single):
    single.seed(topics={"inflating": 1})
    limits = {"batch_size": 10_000_000, "message_max_bytes": 10_000_000, "linger_ms": 10_000}
    producer = single.producer("packer", compression_type="zstd", **limits)
    for number in range(12):
        producer.produce("inflating", "a" * 500_000, str(number))
    assert producer.flush(TIMEOUT) == 0
    lines = single.request("/topics/inflating/download").text.splitlines()
    assert [json.loads(line)["offset"] for line in lines] == list(range(12))
    found = single.get("/topics/inflating")
    assert found["is_complete"]
    assert [record["offset"] for record in found["records"]] == list(reversed(range(12)))


def test_a_sql_download_is_refused_if_it_is_too_large_or_incomplete(single):
    def download(query):
        return single.request(f"/sql?{urlencode({'q': query, 'download': 'jsonl', 'format': 'json'})}")

    rows = "with recursive n(i) as (select 1 union all select i + 1 from n where i < 4000)"
    response = download(f"{rows} select i as {'x' * 10_000} from n")
    assert response.status == 400 and "exceeds" in response.text
    single.seed(topics={"binary": 1})
    assert send(single.producer("writer"), "binary", b"\xff\xfe") is None
    response = download("select value from binary")
    assert response.status == 400 and "incomplete" in response.text


def test_transactions_in_a_growing_compacted_topic_leave_sql_complete(single):
    single.seed(topics={"balances": {"partitions": 1, "config": {"cleanup.policy": "compact"}}})
    producer, numbers = single.producer("teller", transactional_id="teller-1", linger_ms=0), itertools.count()
    producer.init_transactions(TIMEOUT)

    def transact():
        number = next(numbers)
        producer.begin_transaction()
        assert send(producer, "balances", "1", key=str(number)) is None
        (producer.abort_transaction if number % 5 == 1 else producer.commit_transaction)(TIMEOUT)

    for _ in range(3):
        transact()
    with Clients(single) as clients:
        clients.repeat(transact, 0)
        for _ in range(5):
            (read,) = single.get("/sql?q=select+count(*)+from+balances")["inputs"]
            assert (read["unsettled"], read["records"] >= 2) == (0, True)


def test_a_filtered_download_fails_if_a_key_cannot_be_decoded():
    with started() as node:
        node.seed(topics={"orders": 1}, schemas={"orders-key": {"schema": {"type": "string"}}})
        assert send(node.producer("writer"), "orders", "v", key=b"\0\0\0\0\x63\x06ann") is None
        assert node.get("/topics/orders?key=ann")["undecoded"] == 1
        assert len(node.request("/topics/orders/download").text.splitlines()) == 1
        with pytest.raises(http.client.IncompleteRead) as cut:
            node.request("/topics/orders/download?key=ann")
        assert b"Matches may be missing" in cut.value.partial


def workers(node):
    return subprocess.run(["pgrep", "-P", str(node.process.pid)], capture_output=True, text=True).stdout.split()


def start_slow_query(node):
    """Sends a query with one function call that takes hours, and returns its connection."""
    query = "select trim(printf('%.*c', 1e6, 'a'), printf('%.*c', 1e5, 'b') || 'a')"
    connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=TIMEOUT)
    connection.request("GET", f"/sql?{urlencode({'q': query})}")
    return connection


def test_a_slow_sql_function_ends_with_its_client_and_with_its_broker():
    def state(pid):
        return subprocess.run(["ps", "-o", "stat=", "-p", pid], capture_output=True, text=True).stdout.strip()

    with started() as node:
        connections = [start_slow_query(node) for _ in range(4)]
        until(lambda: len(workers(node)) == 4)
        for connection in connections:
            connection.close()
        assert node.get("/sql?q=select+1")["rows"] == [[1]]
        until(lambda: workers(node) == [])

        connection = start_slow_query(node)
        (worker,) = until(lambda: workers(node))
        node.process.kill()
        until(lambda: state(worker), lambda found: found == "" or found.startswith("Z"))
        connection.close()


def test_pages_of_records_go_on_with_hundreds_of_partitions(single):
    records = [{"partition": number, "key": str(number), "value": "x"} for number in range(500)]
    single.seed(topics={"wide": {"partitions": 500, "records": records}})
    first = single.get("/topics/wide")
    assert len(first["next"]) < 100
    second = single.get(first["next"])
    assert len({record["partition"] for record in first["records"] + second["records"]}) == 100
    assert single.post("/topics/wide/delete", confirm="wide").status == 200


def test_pages_use_up_no_fault_rule():
    with started("--lab", "--topic", "orders") as node:
        assert node.post("/lab", cluster="main", text="Metadata cut").status == 200
        assert node.get("/topics")["total"] == 1
        assert [rule["hits"] for rule in node.get("/lab")["clusters"][0]["faults"]] == [0]
