"""A master key keeps secrets off the disks, and its arrival and rotation stop no client."""
import pathlib
import signal
import socket

from _cli import asterias, told
from _cluster import HOST, Cluster
from _http import Http
from _s3 import client, code_of
from _tap import PATIENCE, poll
from _users import close, http_as, operate, order

OLD, NEW = "1" * 64, "2" * 64


def give(node, *keys):
    """Writes the files of a node, and makes a running node read them."""
    pathlib.Path(node.data + ".keys").write_text("\n".join(keys))
    setting = f'master-key-file = "{node.data}.keys"' if keys else ""
    pathlib.Path(node.data + ".toml").write_text(setting)
    if not node.alive():
        node.options = [*node.options, f"--config={node.data}.toml"]
        return
    before = node.log().count("SIGHUP: 0 users")
    node.process.send_signal(signal.SIGHUP)
    poll(lambda: node.log().count("SIGHUP: 0 users") > before, PATIENCE, "the reload")


def is_on_disk(node, text):
    files = [path for path in pathlib.Path(node.data).rglob("*") if path.is_file()]
    return any(text.encode() in path.read_bytes() for path in files)


def new_key(node):
    made = order(node, "user", "key", "root")
    return made["token_id"], made["token"]


def why(node):
    return operate(node, "why", "--json").stdout


def test_access_keys_follow_the_master_key_of_all_nodes(start_cluster):
    cluster = Cluster(s3=True)
    first, _, last = cluster.nodes
    for node in cluster.nodes:
        give(node)
    close(start_cluster(cluster))
    session = http_as(first, "root").ask("POST", "/v1/login").ok()["session"]
    give(first, OLD)
    early = new_key(first)
    client(last, early).list_buckets()
    assert is_on_disk(first, early[1]) and "secrets-unsealed" in why(first)

    for node in cluster.nodes:
        give(node, OLD, NEW)
    late = new_key(first)
    assert is_on_disk(first, late[0]) and not is_on_disk(first, late[1])
    give(last)
    for key in early, late:
        assert code_of(client(last, key).list_buckets) == "InvalidAccessKeyId"
    assert "secrets-unreadable" in why(first)

    for node in cluster.nodes:
        give(node, NEW, OLD)
    poll(lambda: "secrets-un" not in why(first), PATIENCE, "the end of the rotation")
    for node in cluster.nodes:
        give(node, NEW)
    last.kill()
    last.start()
    console = {"authorization": f"Bearer {session}"}
    poll(lambda: Http(last, **console).command("PING").ok(), PATIENCE, "a start", ignoring=OSError)
    for key in early, late:
        client(last, key).list_buckets()


def test_jobs_and_bridges_get_secrets_that_no_disk_has(start_cluster, monkeypatch):
    cluster = Cluster(nodes=1, mqtt=True, options=["--jobs"])
    (node,) = cluster.nodes
    give(node, OLD)
    start_cluster(cluster)
    poll(lambda: "secrets-un" not in why(node), PATIENCE, "the master key in use")
    monkeypatch.setenv("ASTERIAS_BRIDGE_PASSWORD", "hush-of-bridge")
    monkeypatch.setenv("WORD", "hush-of-job")
    with socket.create_server((HOST, 0)) as broker:
        broker.settimeout(PATIENCE)
        address = "%s:%d" % broker.getsockname()
        told(node, "mqtt", "bridge", "add", "up", address, "--topics=a out", "--remote-user=edge")
        with broker.accept()[0] as link:
            assert link.recv(4096).endswith(b"hush-of-bridge")
        script = "echo $WORD | tr a-z A-Z"
        assert "HUSH-OF-JOB" in asterias(node, "run", "--secret=WORD", "--", "sh", "-c", script)
        assert is_on_disk(node, script) and not is_on_disk(node, "hush-of-")
