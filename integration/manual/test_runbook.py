"""The alert rules and runbook.md match."""

import re

import yaml
from manual import runs
from pages import ROOT

RUNBOOK = "docs/operate/runbook.md"
RULES = (ROOT / "grafana/alerts.yml").read_text(encoding="utf-8")


def links(text):
    rules = [rule for group in yaml.safe_load(text)["groups"] for rule in group["rules"]]
    return {rule["alert"]: rule["annotations"].get("runbook_url") for rule in rules}


def test_every_alert_links_to_its_own_entry():
    entries = re.findall(r"^### (\w+)\n\n[^#\n]", (ROOT / RUNBOOK).read_text(encoding="utf-8"), re.MULTILINE)
    assert links(RULES) == {alert: f"{RUNBOOK}#{alert.lower()}" for alert in entries}


@runs("monitoring/runbook-links")
def test_links_become_absolute(machine, examples):
    machine.write("grafana/alerts.yml", RULES)
    machine.run(examples[0])
    machine.run("promtool check rules klamm-alerts.yml")
    expected = {alert: f"https://git.example.com/klamm/blob/main/{path}" for alert, path in links(RULES).items()}
    assert links(machine.path("klamm-alerts.yml").read_text()) == expected
