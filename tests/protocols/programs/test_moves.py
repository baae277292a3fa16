"""Programs that are kept alive while their nodes are stopped, killed and drained."""
import json
import pathlib
import urllib.request
import uuid

import pytest
from _cli import asterias
from _locks import code_of, surely
from _programs import JOBS, job, needs_sandbox, nodes_in, processes_with, show, until
from _tap import PATIENCE, poll

pytestmark = needs_sandbox
SERVE = 'exec /usr/bin/python3 -m http.server "$PORT" --bind 127.0.0.1'


def listening(count, without=None):
    return lambda now: len(nodes := nodes_in(now, "listening")) == count and without not in nodes


def is_frozen(mark):
    stats = [pathlib.Path(f"/proc/{pid}/stat").read_text() for pid in processes_with(mark)]
    return any("(sh) T" in stat for stat in stats)


@pytest.mark.cluster(options=[*JOBS, "--jobs-lease", "5s"])
def test_a_service_leaves_a_stopped_node_and_a_single_run_is_not_repeated(cluster):
    node, victim, mark = cluster.nodes[0], cluster.nodes[2], uuid.uuid4().hex
    job(node, "run", "--name", "web", "--copies", 3, "--restart", "--port", "--", "sh", "-c", SERVE)
    ports = [copy["ports"][0] for copy in until(node, "web", listening(3))["copies"]]
    with urllib.request.urlopen(f"http://127.0.0.1:{ports[0]}/", timeout=PATIENCE) as page:
        assert page.status == 200
    found = lambda: str(surely(node, "SERVICE.FIND", "NAME", "web"))
    poll(lambda: found().count("127.0.0.1") == 3, PATIENCE, "three instances")
    job(node, "run", "-d", "--name", "once", "--on", 3, "--", "sh", "-c", "sleep 300; :", mark)
    poll(lambda: processes_with(mark), PATIENCE, "the single run")
    victim.stop()
    lost = until(node, "once", lambda program: program["state"] == "ended")
    assert lost["exit_code"] is None
    poll(lambda: is_frozen(mark), PATIENCE, "the program of a stopped node is frozen")
    until(node, "web", listening(3, without=3))
    victim.carry_on()
    poll(lambda: not processes_with(mark), PATIENCE, "the end of the program that was given up")
    job(node, "kill", "web")
    poll(lambda: "127.0.0.1" not in found(), PATIENCE, "no instance")
    assert show(node, "once") == lost


@pytest.mark.cluster(options=[*JOBS, "--jobs-lease", "3s"])
def test_a_node_without_a_majority_kills_its_programs(cluster):
    node, mark = cluster.nodes[0], uuid.uuid4().hex
    job(node, "run", "-d", "--name", "once", "--on", 1, "--", "sh", "-c", "sleep 300; :", mark)
    poll(lambda: processes_with(mark), PATIENCE, "the program")
    for other in cluster.nodes[1:]:
        other.kill()
    poll(lambda: not processes_with(mark), PATIENCE, "the end of the program")


@pytest.mark.cluster(options=[*JOBS, "--jobs-lease", "10s"])
def test_copies_leave_a_drained_node_and_die_with_a_killed_one(cluster):
    node, mark = cluster.nodes[0], uuid.uuid4().hex
    nap = ["--restart", "--", "sh", "-c", "sleep 300; :", mark]
    job(node, "run", "--name", "each", "--every-node", *nap)
    until(node, "each", lambda now: nodes_in(now, "running") == [1, 2, 3])
    job(node, "run", "--name", "kept", "--copies", 3, *nap)
    until(node, "kept", lambda now: 3 in nodes_in(now, "running"))
    job(node, "node drain", 3, "--force")
    until(node, "each", lambda now: [copy["node"] for copy in now["copies"]] == [1, 2])
    until(node, "kept", lambda now: len(on := nodes_in(now, "running")) == 3 and 3 not in on)
    for each in cluster.nodes:
        each.kill()
    poll(lambda: not processes_with(mark), PATIENCE, "the end of all programs")


@pytest.mark.cluster(nodes=1, options=JOBS)
def test_a_full_quota_refuses_only_new_programs_and_a_drop_ends_all(cluster):
    node, mark = cluster.nodes[0], uuid.uuid4().hex
    loud = "while sleep 0.1; do date +%s%N; done"
    job(node, "run", "--name", "loud", "--restart", "--", "sh", "-c", loud)
    job(node, "run", "--name", "nap", "--restart", "--", "sh", "-c", "sleep 300; :", mark)
    cluster.keyspace("set", "@jobs", "--bytes-max", "1MiB")
    large = json.dumps({"command": ["sleep", "300"], "inputs": {"a": 600_000 * "x"}})
    fill = lambda: code_of(surely(node, "JOB.CRON", uuid.uuid4().hex, "@yearly", large)) == "OOM"
    poll(fill, PATIENCE, "a full quota")
    before = job(node, "logs", "loud").stdout
    poll(lambda: job(node, "logs", "loud").stdout != before, PATIENCE, "further output")
    job(node, "kill", "loud")
    assert until(node, "nap", lambda now: nodes_in(now, "running"))["copies"][0]["restarts"] == 0
    cluster.keyspace("drop", "@jobs", "--force")
    poll(lambda: not processes_with(mark), PATIENCE, "the end of the program")
    poll(lambda: "@jobs" not in cluster.groups(), PATIENCE, "the end of the keyspace")
    assert "No job is running" in job(node, "ps").stdout
    assert job(node, "run", "--", "echo", "again").stdout == "again\n"


@pytest.mark.cluster(nodes=1, options=[*JOBS, "--jobs-lease", "4s"])
def test_a_backup_has_the_programs_that_are_kept_alive(node, start_cluster, tmp_path):
    kept = {"command": ["sh", "-c", "echo up; sleep 300"], "restart": True}
    assert surely(node, "JOB.RUN", "kept", json.dumps(kept)) == "OK"
    poll(lambda: "up" in job(node, "logs", "kept").stdout, PATIENCE, "the first start")
    asterias(node, "backup", tmp_path / "backups")
    assert node.terminate(PATIENCE) == 0
    other = start_cluster(nodes=1, options=JOBS).nodes[0]
    asterias(other, "restore", tmp_path / "backups")
    poll(lambda: job(other, "logs", "kept").stdout.count("up") >= 2, PATIENCE, "a further start")
