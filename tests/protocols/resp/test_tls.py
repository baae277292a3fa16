"""The Redis port serves real clients over TLS, renews its certificate, and refuses other input."""
import contextlib
import os
import pathlib
import random
import signal
import socket
import ssl
import subprocess
import time

import pytest
import redis
from _cli import CHECK_FAILED, DONE, USAGE, assert_ended, asterias
from _cluster import HOST, run
from _resp import encode
from _tap import PATIENCE, SHORT_PATIENCE, poll
from _tls import Sealed, TlsResp, certificate, openssl

pytestmark = pytest.mark.together


@pytest.fixture(scope="module")
def sealed(start_shared):
    limits = "--tls-handshake-timeout=1s", "--tls-handshakes-max=4"
    return start_shared(Sealed(*limits, "--log-level=debug"))


def answer_without_tls(node, data):
    with socket.create_connection(node.resp, 10) as plain:
        with contextlib.suppress(ConnectionResetError):
            plain.sendall(data)
            plain.shutdown(socket.SHUT_WR)
            return plain.makefile("rb").read()
    return b""


def subject_of(node):
    with node.resp_client() as client:
        return client.socket.getpeercert()["subject"][0][0][1]


def reload(node, logged):
    node.process.send_signal(signal.SIGHUP)
    poll(lambda: logged in node.log(), PATIENCE, f"'{logged}' in the log")


def test_real_clients_speak_tls_1_2_and_1_3(sealed):
    node, authority = sealed.node, f"{sealed.files}/ca.crt"
    assert sealed.cli("set", "k", "v") == "OK"
    assert redis.Redis(*node.resp, ssl=True, ssl_ca_certs=authority).get("k") == b"v"
    assert asterias(node, "kv", "get", "k", "--tls-ca", authority) == "v\n"
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        with TlsResp(node, sealed.files, version=version) as client:
            assert client.call("GET", "k") == b"v"


def test_tls_1_1_and_renegotiation_are_refused(sealed):
    connect = ["openssl", "s_client", "-connect", "%s:%d" % sealed.node.resp]
    old = [*connect, "-tls1_1", "-cipher", "ALL:@SECLEVEL=0"]
    assert subprocess.run(old, input=b"", capture_output=True, timeout=PATIENCE).returncode != 0
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen([*connect, "-tls1_2"], bufsize=0, **pipes) as client:
        client.stdin.write(b"R\n")  # asks for a renegotiation, whose refusal ends the client
        printed = client.stdout.read()
    assert b"RENEGOTIATING" in printed and b"no renegotiation" in printed


def test_large_values_and_deep_pipelines_reach_a_slow_reader(sealed):
    value = os.urandom(1 << 20) * 15
    with sealed.node.resp_client() as client:
        assert client.call("SET", "large", value) == "OK"
        assert client.call("GET", "large") == value
        client.send(encode("GET", "large") * 8)
        assert all(client.reply() == value for _ in range(8))
        client.send(encode("INCR", "n") * 20000)
        assert [client.reply() for _ in range(20000)] == list(range(1, 20001))


def test_a_half_closed_client_gets_its_replies(sealed):
    with sealed.node.resp_client() as client:
        client.send(encode("SET", "h", "1") + encode("GET", "h"))
        # The shutdown of the TLS socket itself would discard the session keys.
        with socket.socket(fileno=os.dup(client.socket.fileno())) as bare:
            bare.shutdown(socket.SHUT_WR)
        assert (client.reply(), client.reply()) == ("OK", b"1")


def test_quit_ends_with_a_close_notify(sealed):
    with sealed.node.resp_client() as client:
        client.socket.suppress_ragged_eofs = False
        assert client.call("QUIT") == "OK"
        assert client.socket.recv(1) == b""


def test_plain_text_and_garbage_get_no_reply(sealed):
    noise = random.randbytes(2000)
    for data in (b"PING\r\n", encode("PING"), noise, b"GET / HTTP/1.1\r\n\r\n", b"\x16"):
        answer = answer_without_tls(sealed.node, data)
        assert b"PONG" not in answer and not answer.startswith((b"+", b"-"))
    assert sealed.cli("ping") == "PONG"


def test_unfinished_handshakes_are_closed_and_block_no_client(sealed):
    silent = [socket.create_connection(sealed.node.resp, SHORT_PATIENCE) for _ in range(20)]
    silent[-1].sendall(b"\x16\x03\x01\x02")
    assert sealed.cli("ping") == "PONG"
    for link in silent:
        with link, contextlib.suppress(ConnectionResetError):
            assert link.recv(1) == b""
    for limit in ("too many handshakes", "took too long"):
        poll(lambda: limit in sealed.node.log(), SHORT_PATIENCE, f"'{limit}' in the log")


@pytest.mark.parametrize("key", ["none.key", "ca.key", "ca.crt"])
def test_a_missing_or_wrong_key_is_named_at_the_start(sealed, key):
    files = ["--tls-cert", f"{sealed.files}/node.crt", "--tls-key", f"{sealed.files}/{key}"]
    assert_ended(run("serve", "--data", sealed.node.data, *files), USAGE, key)
    assert os.path.exists(sealed.node.data)


def test_sighup_loads_a_certificate_only_with_its_key_and_names_what_needs_a_restart(
    start_cluster, tmp_path
):
    settings = tmp_path / "node.toml"
    settings.write_text("maxclients = 100\n")
    sealed = start_cluster(Sealed("--config", str(settings)))
    node, files = sealed.node, sealed.files
    os.replace(f"{files}/client.key", f"{files}/node.key")
    reload(node, "nothing was changed")
    assert subject_of(node) == "node"
    certificate(f"{files}/node", "renewed", f"{files}/ca")
    node.process.send_signal(signal.SIGHUP)
    poll(lambda: subject_of(node) == "renewed", PATIENCE, "the new certificate")
    settings.write_text("maxclients = 200\n")
    certificate(f"{files}/node", "moved", f"{files}/ca")
    reload(node, "maxclients is 100 until a restart")
    assert subject_of(node) == "moved"


def expired_certificate(name, signer):
    """Writes a new NAME.crt for NAME.key. Only `openssl ca` can date one in the past."""
    settings = ["[ca]", "default_ca = a", "[a]", f"database = {name}.db", "rand_serial = yes"]
    settings += ["policy = p", "[p]", "CN = supplied"]
    pathlib.Path(f"{name}.cnf").write_text("\n".join(settings))
    pathlib.Path(f"{name}.db").touch()
    openssl("req", "-new", "-key", f"{name}.key", "-out", f"{name}.csr", "-subj", "/CN=expired")
    openssl(
        *["ca", "-batch", "-config", f"{name}.cnf", "-cert", f"{signer}.crt"],
        *["-keyfile", f"{signer}.key", "-in", f"{name}.csr", "-out", f"{name}.crt", "-notext"],
        *["-outdir", os.path.dirname(name), "-md", "sha256"],
        *["-startdate", "20200101000000Z", "-enddate", "20200201000000Z"],
    )


def test_check_config_the_log_a_metric_and_why_report_the_expiry_of_a_certificate(start_cluster):
    sealed = start_cluster(Sealed())
    node, name, authority = sealed.node, f"{sealed.files}/node", f"{sealed.files}/ca"
    why, file = ["why", "--node", "%s:%d" % node.http], pathlib.Path(f"{name}.toml")
    file.write_text(f'tls-cert = "{name}.crt"\ntls-key = "{name}.key"\n')

    def assert_reported(severity, verb):
        shown = openssl("x509", "-in", f"{name}.crt", "-noout", "-enddate")
        end = ssl.cert_time_to_seconds(shown.strip().removeprefix("notAfter="))
        report = f"the certificate of the Redis port, {name}.crt, {verb} on "
        report += time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(end))
        checked = run("check-config", file)
        assert_ended(checked, DONE, f"warning: {report}")
        assert checked.stdout == f"{file} is valid.\n"
        reload(node, report)
        assert node.metric("asterias_tls_certificate_expires_seconds") == end
        found = run(*why)
        assert found.returncode == CHECK_FAILED and f"{severity}: node 1: {report}" in found.stdout

    expired_certificate(name, authority)
    assert_reported("critical", "expired")
    certificate(name, "short", authority, days=2)
    assert_reported("warning", "expires")
    certificate(name, "renewed", authority)
    assert run("check-config", file).stderr == ""
    node.process.send_signal(signal.SIGHUP)
    poll(lambda: run(*why).returncode == DONE, PATIENCE, "nothing to report")


def test_tls_client_ca_admits_only_clients_with_a_certificate(start_cluster):
    sealed = start_cluster(Sealed())
    sealed.node.terminate()
    sealed.node.options += ["--tls-client-ca", f"{sealed.files}/ca.crt"]
    sealed.node.start()
    own = ("--cert", f"{sealed.files}/client.crt", "--key", f"{sealed.files}/client.key")
    poll(lambda: sealed.cli(*own, "ping") == "PONG", PATIENCE, "a reply")
    assert "PONG" not in sealed.cli("ping")


def listening_ports(process):
    sockets = set()
    for link in pathlib.Path(f"/proc/{process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # closed since it was listed
            sockets.add(os.readlink(link))
    rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]]
    ours = [row for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in sockets]  # 0A: LISTEN
    return {int(row[1].split(":")[1], 16) for row in ours}


def test_a_port_that_the_system_chooses_speaks_tls_too(start_cluster):
    sealed = start_cluster(Sealed())
    node = sealed.node
    node.terminate()
    node.resp = (HOST, 0)
    node.start()
    ports = poll(
        lambda: listening_ports(node.process) - {node.http[1], node.peer[1]}, PATIENCE, "a port"
    )
    node.resp = (HOST, ports.pop())
    poll(lambda: sealed.cli("ping") == "PONG", PATIENCE, "a reply")
    assert b"PONG" not in answer_without_tls(node, b"PING\r\n")
