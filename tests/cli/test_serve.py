"""`asterias init`, `serve` and `dev` start and stop as documented, or say what is in the way."""
import json
import os
import signal
import socket
import subprocess

import pytest
from _background import Child
from _cli import DONE, FAILED, REFUSED, USAGE
from _cli import Background, assert_contains, assert_ended, port_flags, unused_address
from _cluster import ASTERIAS, HOST, fetch, free_ports, run
from _resp import send
from _tap import PATIENCE, SHORT_PATIENCE, poll


@pytest.fixture
def data(workdir):
    """The path of a data directory that does not exist yet."""
    return workdir / "data"


def init(data, *options):
    assert_ended(run("init", "--data", data, *options), DONE)


def start(verb, data, *options, nodes=1, **keywords):
    """Runs `serve` or `dev` on free ports, for a test that expects it to fail."""
    return run(verb, "--data", data, *port_flags(nodes)[0], *options, **keywords)


def address_of(text):
    return HOST, int(text.removeprefix(f"{HOST}:"))


def test_serve_without_a_node_names_init_and_join_and_creates_nothing(data):
    ways = f"asterias init --data {data}", f"asterias serve --data {data} --join HOST:PORT"
    assert_ended(start("serve", data), REFUSED, *ways)
    data.mkdir()  # fails if serve has made it
    assert_ended(start("serve", data), REFUSED, f"there is no node in {data}")
    assert os.listdir(data) == []


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_founded_directory_can_neither_join_nor_be_founded_again(data, nodes):
    init(data, "--nodes", nodes)
    other = unused_address()
    joining = start("serve", data, "--join", other)
    assert_ended(joining, REFUSED, data, "a cluster of its own", other, "without --join")
    assert_ended(run("init", "--data", data), REFUSED, f"asterias serve --data {data}")


def test_a_host_beyond_loopback_is_refused_with_the_ways_out(data):
    init(data)
    host = "192.0.2.1"  # reserved for documentation, so that the node cannot listen there
    ways = "keep to 127.0.0.1", "tls-cert and tls-key", "private-network", "--insecure"
    assert_ended(start("serve", data, "--host", host), USAGE, host, *ways)
    insecure = start("serve", data, "--host", host, "--insecure")
    assert_ended(insecure, FAILED, f"{host} is not an address of this machine. Set --host")


@pytest.mark.parametrize("verb", ["serve", "dev"])
@pytest.mark.parametrize("flag", ["--resp-port", "--http-port", "--peer-port"])
def test_a_taken_port_is_named_with_its_flag(data, verb, flag):
    if verb == "serve":
        init(data)
    flags, ports = port_flags()
    port = next(port for port in ports if f"{flag}={port}" in flags)
    with socket.create_server((HOST, port)):
        assert_ended(run(verb, "--data", data, *flags), FAILED, port, flag)


def test_dev_names_all_taken_ports_at_once(data):
    flags, (resp, _, peer) = port_flags()
    with socket.socket() as one, socket.socket() as other:
        one.bind((HOST, resp))
        other.bind((HOST, peer))
        done = run("dev", "--data", data, *flags)
    assert_ended(done, FAILED, f"port {resp} is taken; choose another one with --resp-port")
    assert_ended(done, FAILED, f"port {peer} is taken; choose another one with --peer-port")


@pytest.mark.cluster(nodes=1)
def test_a_directory_admits_one_process_and_a_single_node_may_change_its_ports(cluster, node):
    assert_ended(start("serve", node.data), FAILED, "held by another process (pid", node.data)
    node.terminate()
    node.resp, node.http, node.peer = ((HOST, port) for port in free_ports(3))
    cluster.revive(node)


@pytest.mark.cluster(nodes=1, shards=2, options=["--log-level", "info"])
def test_sigterm_and_sigint_stop_a_node_in_order_and_keep_its_writes(cluster, node):
    for count, number in enumerate((signal.SIGTERM, signal.SIGINT, signal.SIGTERM), 1):
        with node.resp_client() as client:
            assert client.call("INCR", "starts") == count
            node.process.send_signal(number)
            assert node.process.wait(SHORT_PATIENCE) == DONE
        assert node.log().count("serve: stopped") == count  # the last line of an orderly stop
        cluster.revive(node)


def test_sigterm_under_load_stops_each_node_in_order(cluster):
    for node in cluster.nodes:
        line = f"redis-benchmark -p {node.resp[1]} -t set -n 10000000 -P 16 -q".split()
        with Child(line, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
            poll(lambda: node.metric("asterias_resp_commands_total") > 2000, PATIENCE, "the load")
            assert node.terminate(SHORT_PATIENCE) == DONE
        node.start()
        poll(lambda: cluster.answers(node), PATIENCE, f"{node} serving again")
    cluster.expect_serving()


def test_each_line_of_a_json_log_is_an_object_whatever_it_contains(data):
    init(data)
    name = 'a "name" with \\ and \x01 and '
    options = ["--log-format=json", "--log-level=debug", "--name", name + "\udcff"]  # not UTF-8
    with Background("serve", "--data", data, *options, *port_flags()[0]) as node:
        lines = [node.stderr.readline()]
        node.terminate()  # it handles SIGTERM before it logs anything
        lines += node.stderr
    for found in map(json.loads, lines):
        assert set(found) == {"time", "level", "node", "module", "room", "text"}
        assert found["node"] == name + "\ufffd"


def test_a_name_in_the_log_can_neither_steer_a_terminal_nor_begin_a_line(start_cluster, workdir):
    file = workdir / "a\x1b[2J\nb.toml"
    file.touch()
    (node,) = start_cluster(nodes=1, options=["--config", str(file)]).nodes
    file.unlink()
    node.process.send_signal(signal.SIGHUP)
    poll(lambda: r"a\x1b[2J\nb.toml" in node.log(), PATIENCE, "the escaped name in the log")


def test_a_failing_dev_names_the_cause_and_removes_only_what_it_has_created(data):
    assert_ended(start("dev", data, "--keyspace", "a:b"), USAGE, "init failed", "keyspace 'a:b'")
    data.mkdir()  # fails if dev has left it
    assert_ended(start("dev", data, "--keyspace", "a:b"), USAGE, "keyspace 'a:b'")
    assert data.exists()
    init(data / "node-1")
    assert_ended(start("dev", data, "--nodes", 3, nodes=3), REFUSED, "was created with --nodes 1")
    assert_ended(start("dev", data, "--keyspace", "late"), REFUSED, "without keyspace 'late'")
    assert_ended(start("dev", data, env={"ASTERIAS_SHRADS": "2"}), USAGE, "ASTERIAS_SHRADS")
    os.truncate(data / "node-1/identity", 30)
    causes = "node 1 ended with exit code 5", "the checksum is wrong"
    assert_ended(start("dev", data), REFUSED, *causes)


def test_dev_and_demo_refuse_a_directory_that_holds_something_else(data):
    init(data / "node-1")
    assert_ended(run("demo", "--data", data), USAGE, "already contains a cluster", data)
    assert_ended(start("dev", data / "node-1"), REFUSED, "directory of one node", data)


def test_sigint_ends_dev_and_its_node_and_a_second_dev_has_the_data(data):
    flags, ports = port_flags()
    for count in (1, 2):
        with Background("dev", "--data", data, "--json", *flags) as dev:
            (node,) = dev.next_json()["nodes"]
            assert address_of(node["redis"]) == (HOST, ports[0])
            assert send((HOST, ports[0]), [("INCR", "starts")]) == [count]
            dev.send_signal(signal.SIGINT)
            assert dev.wait(SHORT_PATIENCE) == DONE and not os.path.exists(f"/proc/{node['pid']}")


def test_every_address_of_dev_answers_and_dev_says_how_to_restart_a_dead_node(data):
    words = ["dev", "--nodes", 3, "--data", data, *port_flags(3)[0]]
    with Background(*words, "--json") as dev:
        card = dev.next_json()
        assert card["ready_seconds"] > 0
        for number, node in enumerate(card["nodes"], 1):
            assert (node["node"], node["directory"]) == (number, f"{data}/node-{number}")
            assert json.loads(fetch(address_of(node["http"]), "/status"))["node"] == number
            assert send(address_of(node["redis"]), [("INCR", "asked")]) == [number]
            assert fetch(address_of(node["http"]), "/health") == "ok\n"
        second = card["nodes"][1]
        os.kill(second["pid"], signal.SIGKILL)
        assert "node 2 ended by signal 9" in dev.stderr.readline()
        program, *arguments = dev.stderr.readline().split("start it again:")[1].split()
        assert os.path.samefile(program, ASTERIAS)
        with Background(*arguments) as again:
            get = ["kv", "get", "asked", "--node", second["redis"]]
            poll(lambda: run(*get).stdout == "3\n", PATIENCE, "node 2 serving again")
            dev.terminate()
            assert dev.wait(SHORT_PATIENCE) == DONE
            running = f"node 2 of this cluster is already running (pid {again.pid}). Stop it"
            assert_ended(run(*words), FAILED, running)


def test_the_card_of_dev_fits_a_screen_and_says_how_to_connect(workdir, data):
    flags, (resp, http, _) = port_flags(3)
    with Background("dev", "--nodes", 3, "--data", data, *flags) as dev:
        card = ""
        while "Ctrl-C" not in card:
            assert (line := dev.stdout.readline()), card
            card += line
    assert_contains(card, f"redis-cli -p {resp}", f"http://{HOST}:{http}/metrics")
    assert_contains(card, "linearizable", "no password")
    lines = card.replace(ASTERIAS, "asterias").replace(str(workdir), "").splitlines()
    assert len(lines) < 23 and max(map(len, lines)) <= 80  # the command and the cursor take two
