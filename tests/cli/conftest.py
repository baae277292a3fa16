"""Certificates, and a node with users and TLS, for the tests of the command line."""
import os
import types

import pytest
from _cluster import Cluster, run
from _tap import poll
from cli_data import certificate

PASSWORD = "correct horse"


@pytest.fixture
def pki(tmp_path):
    """A folder with NAME.crt and NAME.key of ca, client, and localhost, which has no IP address."""
    certificate(tmp_path / "ca", "Authority", "subjectAltName=DNS:authority")
    for name in ("client", "localhost"):
        certificate(tmp_path / name, name, f"subjectAltName=DNS:{name}", tmp_path / "ca")
    return tmp_path


@pytest.fixture
def locked(pki):
    """A node that requires TLS, a client certificate and a user: ann, or rob, who may only read."""
    users = [run("user", "hash", "--name", name, input=PASSWORD).stdout for name in ("ann", "rob")]
    (pki / "node.toml").write_text('read-only-users = "rob"\n[users]\n' + "".join(users))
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
        poll(lambda: ask("kv", "put", "k", "v", port=node.resp).returncode == 0, 60, "a write")
        yield types.SimpleNamespace(node=node, ask=ask, tls=tls)
    finally:
        cluster.__exit__(None)
