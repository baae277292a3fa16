"""Checks of many users: what a change costs, and how fast a fleet of devices logs in."""
import contextlib
import functools
import pathlib
import resource
import socket
import time

import pytest
from _cluster import Cluster, Node
from _fleet import log_in_together, mosquitto_hash, secret_of, write_passwords
from _mqtt import eventually, hello
from _tap import equal, expect, poll
from _users import close, logged_in, order
from soak.claims import Claims
from soak.nodes import peak_mib, pid_of

CHANGES = 100


def import_passwords(node: Node, path: pathlib.Path) -> None:
    order(node, "user", "import", path, "--format", "mosquitto")


def written_bytes(node: Node) -> int:
    """Returns what the process has written to files and sockets."""
    lines = pathlib.Path(f"/proc/{pid_of(node)}/io").read_text().splitlines()
    return int(dict(line.split(": ") for line in lines)["wchar"])


def wait_for_device(node: Node) -> None:
    eventually(node.mqtt, login=("dev0", secret_of(0))).leave()


@pytest.mark.soak("many-users")
@pytest.mark.cluster(mqtt=True)
def test_many_users(
    cluster: Cluster, claims: Claims, tmp_path: pathlib.Path, users: int = 100_000
) -> None:
    """100,000 users are imported, changed one at a time, and read again after a restart."""
    first, _, last = cluster.nodes
    close(cluster)
    quick_hash = functools.partial(mosquitto_hash, iterations=1)
    passwords = write_passwords(tmp_path / "passwords", users, quick_hash)
    with claims.claim("the import takes less than a minute"):
        began = time.monotonic()
        import_passwords(first, passwords)
        poll(lambda: last.metric("asterias_users_stored") == users + 2, 60, "all users")
        took = time.monotonic() - began
        print(f"  {took:.1f} s, and {peak_mib(pid_of(last)):.0f} MiB on a node")
        expect(took < 60, f"it took {took:.0f} s")
    with claims.claim("a change writes less than a tenth of the users' size"):
        table = sum(page.stat().st_size for page in pathlib.Path(last.data, "users").iterdir())
        before, began = written_bytes(last), time.monotonic()
        with logged_in(first, "root") as root:
            for number in range(CHANGES):
                root.call("ACL", "SETUSER", f"dev{number}", f"subject=/CN=dev{number}")
        each_ms = 1000 * (time.monotonic() - began) / CHANGES
        each = (written_bytes(last) - before) // CHANGES
        print(f"  {each_ms:.0f} ms and {each} bytes for each change, of {table} bytes")
        expect(each < table / 10, f"a change wrote {each} bytes")
    with claims.claim("a restarted node admits devices"):
        last.kill()
        began = time.monotonic()
        last.start()
        wait_for_device(last)
        print(f"  after {time.monotonic() - began:.1f} s")
        equal(log_in_together(last.mqtt, range(0, users, 500)), {0: len(range(0, users, 500))})


@pytest.mark.soak("fleet-logins")
@pytest.mark.cluster(nodes=1, mqtt=True)
def test_fleet_logins(
    cluster: Cluster, claims: Claims, tmp_path: pathlib.Path, devices: int = 10_000
) -> None:
    """10,000 devices return through one address within a minute, also beside a guessing host."""
    (node,) = cluster.nodes
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    close(cluster)
    # A password in plain text gets the credential against which every new password is checked.
    import_passwords(node, write_passwords(tmp_path / "passwords", devices, str))
    for guesses, seconds in ((0, 60), (2000, 120)):
        node.kill()
        node.start()
        wait_for_device(node)
        text = f"all devices are admitted within {seconds} s, beside {guesses} wrong passwords"
        with claims.claim(text), contextlib.ExitStack() as stack:
            for number in range(guesses):
                link = socket.create_connection(node.mqtt, 60, source_address=("127.0.0.2", 0))
                stack.enter_context(link).sendall(hello("", 4, login=("dev0", f"guess-{number}")))
            began = time.monotonic()
            codes = log_in_together(node.mqtt, range(devices), 2 * seconds)
            took = time.monotonic() - began
            print(f"  {took:.1f} s")
            equal(codes, {0: devices})
            expect(took < seconds, f"it took {took:.0f} s")
