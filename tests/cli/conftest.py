"""A working directory, certificates, and a node with users and TLS, for the command line."""
import os
import pathlib
import tempfile
import types

import pytest
from _cluster import Cluster, run
from _tap import PATIENCE, poll
from _tls import certificate
from _users import write_users

PASSWORD = "correct horse"


@pytest.fixture
def workdir(monkeypatch):
    """An empty current directory, which is also $TMPDIR. Unlike tmp_path, it ends with the test."""
    with tempfile.TemporaryDirectory(prefix="asterias-test-") as directory:
        monkeypatch.chdir(directory)
        monkeypatch.setenv("TMPDIR", directory)
        yield pathlib.Path(directory)


@pytest.fixture
def pki(tmp_path):
    """A folder with NAME.crt and NAME.key of ca, client, and localhost, which has no IP address."""
    certificate(tmp_path / "ca", "Authority", valid_for="DNS:authority")
    for name in ("client", "localhost"):
        certificate(tmp_path / name, name, tmp_path / "ca", valid_for=f"DNS:{name}")
    return tmp_path


@pytest.fixture
def locked(pki):
    """A node that requires TLS, a client certificate and a user: ann, or rob, who may only read."""
    write_users(pki / "node.toml", {"ann": PASSWORD, "rob": PASSWORD}, 'read-only-users = "rob"')
    options = ["--config", pki / "node.toml", "--http-open", "probes"]
    options += ["--tls-cert", pki / "localhost.crt", "--tls-key", pki / "localhost.key"]
    options += ["--tls-client-ca", pki / "ca.crt"]
    tls = ["--tls-ca", pki / "ca.crt", "--tls-name", "localhost"]
    tls += ["--tls-cert", pki / "client.crt", "--tls-key", pki / "client.key"]
    cluster = Cluster(nodes=1, options=list(map(str, options)))
    node = cluster.nodes[0]

    def ask(*words, port, user="ann", password=PASSWORD, tls=tuple(tls)):
        words = [*words, "--node", "{}:{}".format(*port), "--user", user, *tls]
        environment = {**os.environ, "ASTERIAS_PASSWORD": password}
        return run(*words, env=environment, input="", start_new_session=True)

    try:
        cluster.found()
        node.start()
        poll(
            lambda: ask("kv", "put", "k", "v", port=node.resp).returncode == 0, PATIENCE, "a write"
        )
        yield types.SimpleNamespace(node=node, ask=ask, tls=tls, password=PASSWORD)
    finally:
        cluster.__exit__(None)
