#!/usr/bin/python3
"""usage: ./dev compat kazoo=asterias|zookeeper [OPTIONS OF PYTEST]

Runs the tests that Debian's python3-kazoo installs against three servers, in a network namespace
that has only loopback. Tests with fixed addresses, and those that need Kerberos, are left out.
A run without options writes its figures into docs/compatibility.md. The exit code is 1 if a test
fails that EXPLAINED does not name.
"""
import contextlib
import os
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))

import _sandbox
import pytest
from _cli import asterias
from _cluster import ROOT, Cluster
from _table import record
from _zookeeper import JAR, hosts_of
from kazoo.testing import harness

LEFT_OUT = """test_connection_timeout test_invalid_hostname test_ordered_host_selection TestReconfig
    test_another_invalid_hostname test_hosts.py test_utils.py GSSAPI""".split()
EXPLAINED = ["test_read_only"]  # a node without a majority serves no reads


class Server:
    """A node in the shape that the suite expects."""

    def __init__(self, cluster, node):
        self.address, self.stop = hosts_of(node.zookeeper), node.kill
        self.cluster, self.node = cluster, node

    @property
    def running(self):
        return self.node.alive()

    def run(self):
        if not self.running:
            self.cluster.revive(self.node)


class Ensemble(list):
    def start(self):
        for server in self:
            server.run()


class Results:
    def __init__(self):
        self.passed, self.failed = set(), set()

    def pytest_runtest_logreport(self, report):
        if report.failed:
            self.failed.add(report.nodeid)
        elif report.passed and report.when == "call":
            self.passed.add(report.nodeid)


def serve_with(cluster):
    """Adds the login that the tests of SASL expect."""
    node, admin = cluster.nodes[0], {"env": os.environ | {"ASTERIAS_PASSWORD": "unused password"}}
    asterias(node, "user", "add", "root", "--role", "admin", stdin=b"unused password")
    for words in ["add", "jaasuser", "--role", "writer"], ["key", "jaasuser", "--id", "jaasuser"]:
        asterias(node, "user", *words, "--user", "root", stdin=b"jaas_password", **admin)
    servers = Ensemble(Server(cluster, one) for one in cluster.nodes)
    harness.get_global_cluster = lambda: servers


def main(against="", *options):
    if against not in ("kazoo=asterias", "kazoo=zookeeper"):
        sys.exit(__doc__)
    _sandbox.enter()
    os.environ.update(ZOOKEEPER_CLASSPATH=JAR, ZOOKEEPER_VERSION="3.8.0")
    sys.dont_write_bytecode = True
    results, is_ours = Results(), against == "kazoo=asterias"
    with contextlib.ExitStack() as stack:
        tempfile.tempdir = stack.enter_context(tempfile.TemporaryDirectory())
        stack.enter_context(contextlib.chdir(tempfile.tempdir))
        if is_ours:
            serve_with(stack.enter_context(Cluster(zookeeper=True)))
        words = ["-p", "no:cacheprovider", "--timeout=120", "--tb=short", "--show-capture=no"]
        words += ["-k", " and ".join(f"not {name}" for name in LEFT_OUT), *options]
        pytest.main([*words, str(pathlib.Path(harness.__file__).parents[1] / "tests")], [results])
        if harness.CLUSTER:
            harness.CLUSTER.terminate()
    passed = len(results.passed - results.failed)
    if not options:
        row = "kazoo" if is_ours else "kazoo against ZooKeeper"
        record(ROOT / "docs/compatibility.md", row, passed, passed + len(results.failed))
    return passed == 0 or any(test.split("::")[-1] not in EXPLAINED for test in results.failed)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
