"""The alert rules and the Grafana dashboard of packaging/monitoring, and the metrics they use."""
import json
import re
import subprocess

import pytest
from _cluster import ROOT, fetch
from _resp import send
from _tap import poll

ALERTS = ROOT / "packaging/monitoring/alerts.yml"
GRAFANA = ROOT / "packaging/monitoring/grafana.json"
CASES = ROOT / "tests/cluster/monitoring_alerts.yml"


def objections(*words, text=None):
    done = subprocess.run(["promtool", *words], input=text, capture_output=True, text=True)
    return (done.stdout + done.stderr).strip() if done.returncode else ""


def test_each_alert_fires_for_its_own_cause_and_is_silent_otherwise():
    assert objections("check", "rules", ALERTS) == objections("test", "rules", CASES) == ""
    tested = re.findall(r'alertname="(\w+)"', CASES.read_text())
    assert set(tested) == set(re.findall(r"alert: (\w+)", ALERTS.read_text()))


def test_promtool_accepts_every_query_of_the_dashboard(tmp_path):
    board = json.loads(GRAFANA.read_text().replace("$__rate_interval", "1m"))
    queries = [target["expr"] for panel in board["panels"] for target in panel["targets"]]
    rules = [{"record": f"query{i}", "expr": query} for i, query in enumerate(queries)]
    (tmp_path / "panels.yml").write_text(json.dumps({"groups": [{"name": "all", "rules": rules}]}))
    assert objections("check", "rules", tmp_path / "panels.yml") == ""


def test_a_node_shows_every_used_metric_and_promtool_objects_only_to_a_released_name(cluster):
    page = fetch(cluster.nodes[0].http, "/metrics")
    used = set(re.findall(r"asterias_\w+", ALERTS.read_text() + GRAFANA.read_text()))
    assert used <= set(re.findall(r"^\w+", page, re.M))
    lines = objections("check", "metrics", text=page).splitlines()
    assert [line.split()[0] for line in lines] == ["asterias_journal_sync_microseconds"]


@pytest.mark.cluster(keyspaces=["cart"], options=["--balance=repair"])
def test_the_metrics_of_a_keyspace_show_commands_a_lost_replica_and_a_lost_majority(cluster):
    leader, followers = cluster.leader("cart"), cluster.followers("cart")

    def metric(name):
        return leader.metric(re.escape(f'asterias_keyspace_{name}{{keyspace="cart"}}'))

    followers[0].kill()
    before = metric("command_duration_seconds_count")
    for key in ("cart:1", "cart:2", "other"):
        assert send(leader.resp, [("SET", key, "v")]) == ["OK"]
    assert metric("command_duration_seconds_count") - before == 2
    for name in ("leader", "copies_missing", "lag_entries", "lag_seconds_sum"):
        poll(lambda: metric(name) > 0, 20, name)
    assert not metric("leaderless")
    followers[1].kill()
    poll(lambda: metric("leaderless"), 20, "leaderless")
