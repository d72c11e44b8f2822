"""Web console: console.md."""

import json

from machines import Machine, Network, until
from manual import Example, runs


@runs("console/json")
def test_a_produced_record_is_found(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    created, produced, found = (json.loads(machine.run(command)) for command in examples[0].parts)
    assert created["name"] == "visits"
    assert found["is_complete"]
    assert [(record["partition"], record["value"]["text"]) for record in found["records"]] == [
        (produced["partition"], "hello")
    ]


@runs("console/proxied", "console/nginx")
def test_clients_of_a_proxy_log_in(network: Network, examples: list[Example]) -> None:
    server, laptop = network.several("kafka1", "laptop")
    command, location = (example.use().strip() for example in examples)
    server.write("users", "admin:secret\n")
    broker = server.serve(f"{command} --lab")
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    server.write(
        "nginx.conf",
        "user root; daemon off; master_process off; pid /run/nginx.pid; error_log stderr; events {} http {",
        *(f"{kind}_temp_path /run/{kind};" for kind in kinds),
        f"access_log off; server {{ listen 8080; {location}",
        # This one leaves no sign of a proxy.
        "location /bare/ { proxy_pass http://127.0.0.1:9404/; proxy_http_version 1.1; } } }",
    )
    server.start("nginx -e stderr -c $HOME/nginx.conf")

    def status(path: str, options: str = "") -> str:
        return laptop.attempt(f"curl -s -o /dev/null -w '%{{http_code}}' {options} kafka1:8080{path}").stdout

    def statuses(prefix: str, options: str = "") -> set[str]:
        return {status(prefix + path, options) for path in ("/", "/metrics", "/denied", "/lab/clusters", "/topics")}

    until("nginx", lambda: status("/kafka/readyz") == "200")
    login, local = "-u admin:secret", "-H 'Host: localhost'"
    assert statuses("/kafka") == statuses("/kafka", local) == statuses("/bare") == {"401"}
    assert statuses("/kafka", login) == {"200"}
    assert status("/kafka/topics", f"{login} -H 'Origin: http://kafka1:8080' -L -d name=visits") == "200"
    assert status("/kafka/topics/visits", login) == "200"
    server.run("klamm denied http://admin:secret@localhost:9404")

    broker.stop()
    server.serve("klamm --users-file users --allow 'admin: all' --lab --override klamm.http.trust.loopback=true")
    assert statuses("/kafka") == statuses("/kafka", local) == {"401"}
    server.run("klamm denied")
