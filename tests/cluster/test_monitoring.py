#!/usr/bin/python3
"""The alert rules and the Grafana dashboard of packaging/monitoring, and the metrics they use."""
import json
import pathlib
import re
import subprocess

from _cluster import ROOT, Cluster, fetch
from _tap import Claims, equal, expect, poll

ALERTS = ROOT / "packaging/monitoring/alerts.yml"
GRAFANA = ROOT / "packaging/monitoring/grafana.json"
CASES = ROOT / "tests/monitoring_alerts.yml"


def promtool(*arguments, text=None):
    done = subprocess.run(["promtool", *arguments], input=text, capture_output=True, text=True)
    return done.stdout + done.stderr if done.returncode else ""


def of_keyspace(node, metric, keyspace):
    line = rf'^asterias_keyspace_{metric}{{keyspace="{keyspace}"}} (\S+)$'
    return float(re.search(line, fetch(node.http, "/metrics"), re.M).group(1))


def alerts(_cluster):
    """promtool: each alert is silent while all is well, and fires for its own trouble"""
    equal(promtool("check", "rules", ALERTS) + promtool("test", "rules", CASES), "")
    equal(set(re.findall(r'alertname="(\w+)"', CASES.read_text())),
          set(re.findall(r"alert: (\w+)", ALERTS.read_text())), "alerts with a case")


def panels(cluster):
    """promtool accepts every query of the Grafana dashboard"""
    board = json.loads(GRAFANA.read_text().replace("$__rate_interval", "1m"))
    queries = [target["expr"] for panel in board["panels"] for target in panel["targets"]]
    rules = [{"record": f"query{i}", "expr": query} for i, query in enumerate(queries)]
    file = pathlib.Path(cluster.directory, "panels.yml")
    file.write_text(json.dumps({"groups": [{"name": "panels", "rules": rules}]}))
    equal(promtool("check", "rules", file), "")


def names(cluster):
    """a node shows every metric that they use, and promtool objects only to a released name"""
    page = fetch(cluster.nodes[0].http, "/metrics")
    used = set(re.findall(r"asterias_\w+", ALERTS.read_text() + GRAFANA.read_text()))
    equal(used - set(re.findall(r"^\w+", page, re.M)), set(), "unknown metrics")
    objections = promtool("check", "metrics", text=page).strip().splitlines()
    equal([line.split()[0] for line in objections], ["asterias_journal_sync_microseconds"])


def troubles(cluster):
    """the metrics of a keyspace show its commands, a lost copy, its lag and a lost majority"""
    leader, followers = cluster.leader("cart"), cluster.followers("cart")
    followers[0].kill()
    before = of_keyspace(leader, "command_duration_seconds_count", "cart")
    with leader.resp_client() as client:
        for key in ("cart:1", "cart:2", "other"):
            client.call("SET", key, "v")
    equal(of_keyspace(leader, "command_duration_seconds_count", "cart") - before, 2)
    for metric in ("leader", "copies_missing", "lag_entries", "lag_seconds_sum"):
        poll(lambda: of_keyspace(leader, metric, "cart") > 0, 20, metric)
    expect(not of_keyspace(leader, "leaderless", "cart"), "leaderless with a majority")
    followers[1].kill()
    poll(lambda: of_keyspace(leader, "leaderless", "cart"), 20, "leaderless")


def main():
    claims = Claims()
    with Cluster(keyspaces=["cart"], options=["--balance=repair"]) as cluster:
        claims.run([alerts, panels, names, troubles], cluster)
    claims.end()


if __name__ == "__main__":
    main()
