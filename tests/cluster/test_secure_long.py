"""The long checks of secure clusters, for `./dev soak secure`. They run in namespaces of their own.
Arguments choose among the functions in CHECKS."""
import contextlib
import json
import re
import shlex
import statistics
import subprocess
import sys
import tempfile
import urllib.request

import _sandbox
from _cluster import ASTERIAS, Cluster, fetch, run
from _secure import Capture, Operator, SecureCluster, close_under_load, text_of, watch_renewals
from _tap import Claims, expect, poll

RATE_LOST_MAX = 0.15
RATE_LOST_TO_RIGHTS_MAX = 0.03
ROUNDS = 5


def five_commands(network: _sandbox.Network) -> None:
    """three empty machines become a closed cluster by the lines that init prints"""
    with tempfile.TemporaryDirectory() as top, contextlib.ExitStack() as stack:
        operator = Operator(top)

        def start(machine: int, line: str) -> "subprocess.Popen[str]":
            place = f"{top}/{machine}"
            _sandbox.tell("mkdir", "-p", place)
            words = shlex.split(line.replace("ADDRESS", network.host(machine)))[1:]
            process = subprocess.Popen(
                [*network.prefix(machine), ASTERIAS, *words],
                cwd=place,
                env=operator.environment,
                stdout=subprocess.PIPE,
                text=True,
            )
            stack.callback(process.wait)
            stack.callback(process.kill)
            return process

        printed = start(0, f"asterias init --secure --nodes 3 --host {network.host(0)}")
        lines = re.findall(r"^ +(asterias serve .*)$", printed.communicate()[0], re.M)
        expect(len(lines) == 3, f"init printed {lines}")
        for machine, line in enumerate(lines):
            start(machine, line + " --log-level error")
        poll(lambda: operator.tries("why").stdout.startswith("All is well"), 60, "all is well")
        operator.does("kv", "put", "cart:7", "apples", "--node", f"{network.host(1)}:6379")
        operator.does("bench", "set", "--connections", 4, "--seconds", 2, "--keys", 100)
        third = ("kv", "get", "cart:7", "--node", f"{network.host(2)}:6379")
        expect(operator.does(*third) == "apples\n", "the value is not at the third machine")
        expect(operator.tries(*third, "--profile", "none").returncode != 0, "a stranger has read")


def open_ways(network: _sandbox.Network) -> None:
    """why names the open ways of a cluster beyond loopback, with exit code 0, until it is closed"""
    cluster = Cluster(options=["--insecure"], hosts=[network.host(i) for i in range(3)])
    for node in cluster.nodes:
        node.prefix = network.prefix(node.index)
    with cluster:
        operator, first = Operator(cluster.directory), text_of(cluster.nodes[0].http)
        poll(lambda: operator.tries("why", "--node", first).returncode == 0, 60, "exit code 0")
        said = operator.does("why", "--node", first)
        for words in ("but is open to strangers", "peer port", "Run asterias secure"):
            expect(words in said, said)
        operator.does("secure", "--finish", "--node", first)
        poll(lambda: operator.tries("why").stdout.startswith("All is well"), 60, "all is well")


def closing(_: _sandbox.Network) -> None:
    """a cluster is closed under load with no failed write, and its peer port shows no data"""
    cluster = Cluster(shards=2)
    with Capture(cluster) as capture, cluster:
        close_under_load(cluster, capture, writes=500)
        print(f"  {capture.size()} bytes in {len(capture.streams) // 2} connections were captured")


def renewals(_: _sandbox.Network) -> None:
    """certificates of 6 s are renewed twelve times, and no request fails"""
    with SecureCluster(options=["--certificate-lifetime", "6s"]) as cluster:
        print(f"  {watch_renewals(cluster, 12)} writes")


def begin_tls(cluster: Cluster) -> None:
    """Only the nodes change to TLS: there are no users, and clients stay plain."""
    first = cluster.nodes[0].http
    order = urllib.request.Request(
        f"http://{text_of(first)}/v1/secure?op=begin", b"", {"Asterias-Command": "1"}
    )
    urllib.request.urlopen(order, timeout=30).close()

    def changed() -> bool:
        nodes = json.loads(fetch(first, "/v1/secure"))["nodes"]
        return all(n["stage"] == "mixed" and n["plain_links"] == 0 for n in nodes)

    poll(changed, 30, "TLS between the nodes")


def write_rate(cluster: Cluster, pipeline: int, *login: str) -> float:
    load = ("--connections", 48, "--pipeline", pipeline, "--seconds", 3, "--warmup", 1, "--keep")
    done = run("bench", "set", *load, *login, "--node", cluster.endpoints(), "--json")
    expect(done.returncode == 0, done.stdout + done.stderr)
    return float(json.loads(done.stdout)["per_second"])


def cost(_: _sandbox.Network) -> None:
    """TLS between nodes costs at most 15 % of the write rate"""
    with Cluster() as plain, Cluster() as secured:
        begin_tls(secured)
        lost = {}
        for pipeline in (1, 16):
            rates = [[write_rate(c, pipeline) for c in (plain, secured)] for _ in range(ROUNDS)]
            without, with_tls = (statistics.median(column) for column in zip(*rates))
            lost[pipeline] = 1 - with_tls / without
            print(f"  pipeline {pipeline}: {without:,.0f} SET/s plain, {with_tls:,.0f} with TLS")
        expect(max(lost.values()) <= RATE_LOST_MAX, f"lost, by pipeline: {lost}")


def cost_of_rights(_: _sandbox.Network) -> None:
    """the check of rights costs at most 3 % of the write rate"""
    with Cluster() as cluster, tempfile.NamedTemporaryFile("w") as password:
        print("secret", file=password, flush=True)
        with cluster.nodes[0].resp_client() as client:
            client.call("ACL", "SETUSER", "free", "on", ">secret", "~*", "&*", "+@all")
            patterns = ("~cart:*", "%R~stock:*", "~bench:*")
            client.call("ACL", "SETUSER", "bound", "on", ">secret", *patterns, "+@all", "-@admin")
        rates: dict[str, list[float]] = {"free": [], "bound": []}
        for user in ("free", "bound", "bound", "free") * ROUNDS:
            login = ("--user", user, "--password-file", password.name)
            rates[user].append(write_rate(cluster, 16, *login))
        free, bound = (statistics.median(column) for column in rates.values())
        print(f"  pipeline 16: {free:,.0f} SET/s with all rights, {bound:,.0f} with three patterns")
        expect(bound >= free * (1 - RATE_LOST_TO_RIGHTS_MAX), f"rates: {rates}")


CHECKS = (five_commands, open_ways, closing, renewals, cost, cost_of_rights)


def main() -> None:
    _sandbox.enter()
    claims = Claims()
    wanted = [check for check in CHECKS if check.__name__ in sys.argv[1:] or not sys.argv[1:]]
    claims.run(wanted, _sandbox.Network(3))
    claims.end()


if __name__ == "__main__":
    main()
