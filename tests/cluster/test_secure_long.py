"""A cluster is secured in five commands and under load, and TLS and rights cost little."""
import json
import re
import shlex
import statistics
import subprocess

import pytest
from _backup import done, resp
from _cluster import ASTERIAS, Cluster, Node, fetch
from _http import Http
from _sandbox import GATEWAY, Network
from _secure import Capture, Operator, SecureCluster, close_under_load, text_of, watch_renewals
from _tap import PATIENCE, poll

pytestmark = pytest.mark.soak("secure")

ROUNDS = 5


@pytest.mark.namespaces
def test_three_empty_machines_become_a_secured_cluster_by_the_lines_that_init_prints(tmp_path):
    network, operator = Network(3), Operator(str(tmp_path))

    def start(machine, line):
        """The process ends with the namespaces."""
        (place := tmp_path / str(machine)).mkdir(exist_ok=True)
        words = shlex.split(line.replace("ADDRESS", network.host(machine)))[1:]
        command = [*network.prefix(machine), ASTERIAS, *words]
        return subprocess.Popen(
            command, cwd=place, env=operator.environment, stdout=subprocess.PIPE, text=True
        )

    init = start(0, f"asterias init --secure --nodes 3 --host {network.host(0)}")
    lines = re.findall(r"^ +(asterias serve .*)$", init.communicate()[0], re.M)
    first, other = (f"{line} --log-level error" for line in lines)
    start(0, first)
    start(1, other.replace("--host", "--host 0.0.0.0 --advertise"))
    start(2, other.replace("--host", "--host :: --advertise"))
    poll(lambda: operator.tries("why").stdout.startswith("All is well"), PATIENCE, "all is well")
    operator.does("kv", "put", "cart:7", "apples", "--node", f"{network.host(1)}:6379")
    operator.does("bench", "set", "--connections", 4, "--seconds", 2, "--keys", 100)
    third = ("kv", "get", "cart:7", "--node", f"{network.host(2)}:6379")
    assert operator.does(*third) == "apples\n"
    assert operator.tries(*third, "--profile", "none").returncode != 0

    # The nodes that listen on all addresses name one of them, and are trusted at each.
    members = operator.asks("status", "--node", f"{network.host(0)}:8080")["members"]
    assert sorted(one["door"] for one in members) == [f"{network.host(i)}:6379" for i in range(3)]
    for machine in (1, 2):
        local = "asterias kv get cart:7 --node localhost:6379 --profile " + operator.profile
        assert start(machine, local).communicate()[0] == "apples\n"
    dual = Node(2, "", [6379, 8080, 7400], [], network.host(2))
    with operator.login().connect(dual) as link:
        assert f" addr={GATEWAY}:" in str(link.call("CLIENT", "INFO"))


@pytest.mark.namespaces
def test_why_names_the_open_ports_beyond_loopback_until_the_cluster_is_secured(start_cluster):
    network = Network(3)
    cluster = Cluster(options=["--insecure"], hosts=[network.host(i) for i in range(3)])
    for node in cluster.nodes:
        node.prefix = network.prefix(node.index)
    operator, first = Operator(cluster.directory), text_of(start_cluster(cluster).nodes[0].http)
    poll(lambda: operator.tries("why", "--node", first).returncode == 0, PATIENCE, "exit code 0")
    why = operator.does("why", "--node", first)
    assert "but is open to strangers" in why and "peer port" in why and "Run asterias secure" in why
    operator.does("secure", "--finish", "--node", first)
    poll(lambda: operator.tries("why").stdout.startswith("All is well"), PATIENCE, "all is well")


def test_a_cluster_is_secured_under_load_and_its_peer_port_shows_no_data():
    cluster = Cluster(shards=2)
    with Capture(cluster) as capture, cluster:
        close_under_load(cluster, capture, writes=500)
        print(f"figure: captured {capture.size()} bytes in {len(capture.streams) // 2} connections")


def test_no_request_fails_while_certificates_are_renewed_twelve_times(start_cluster):
    cluster = start_cluster(SecureCluster(options=["--certificate-lifetime", "6s"]))
    print(f"figure: {watch_renewals(cluster, 12)} writes during the renewals")


def begin_tls(cluster):
    """Only the nodes change to TLS: there are no users, and clients stay plain."""
    first = cluster.nodes[0].http
    Http(cluster.nodes[0]).ask("POST", "/v1/secure?op=begin", asterias_command="1").ok()

    def has_changed():
        nodes = json.loads(fetch(first, "/v1/secure"))["nodes"]
        return all(node["stage"] == "mixed" and node["plain_links"] == 0 for node in nodes)

    poll(has_changed, PATIENCE, "TLS between the nodes")


def write_rate(cluster, pipeline, *login):
    load = ("--connections", 48, "--pipeline", pipeline, "--seconds", 3, "--warmup", 1, "--keep")
    return done("bench", "set", *load, *login, *resp(cluster))["per_second"]


@pytest.mark.parametrize("pipeline", [1, 16])
def test_tls_between_nodes_costs_at_most_15_percent_of_the_write_rate(start_cluster, pipeline):
    plain, secured = start_cluster(), start_cluster()
    begin_tls(secured)
    rates = [[write_rate(one, pipeline) for one in (plain, secured)] for _ in range(ROUNDS)]
    without, with_tls = map(statistics.median, zip(*rates))
    print(f"figure: pipeline {pipeline}: {without:,.0f} SET/s plain, {with_tls:,.0f} with TLS")
    assert with_tls >= 0.85 * without


def test_the_check_of_rights_costs_at_most_3_percent_of_the_write_rate(cluster, tmp_path):
    (password := tmp_path / "password").write_text("secret\n")
    with cluster.nodes[0].resp_client() as client:
        client.call("ACL", "SETUSER", "free", "on", ">secret", "~*", "&*", "+@all")
        patterns = ("~cart:*", "%R~stock:*", "~bench:*")
        client.call("ACL", "SETUSER", "bound", "on", ">secret", *patterns, "+@all", "-@admin")
    rates = {"free": [], "bound": []}
    for user in ("free", "bound", "bound", "free") * ROUNDS:
        rates[user].append(write_rate(cluster, 16, "--user", user, "--password-file", password))
    free, bound = map(statistics.median, rates.values())
    print(f"figure: {free:,.0f} SET/s with all rights, {bound:,.0f} with three patterns")
    assert bound >= 0.97 * free
