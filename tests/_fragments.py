"""Buckets with a code, and the disks that keep their fragments."""
import json
import os
import pathlib
import signal

from _cli import asterias, finished, told
from _locks import surely
from _sandbox import tell
from _tap import PATIENCE, poll
from _usage import MIB


def disk(node, name):
    return pathlib.Path(f"{node.data}-{name}")


def set_disks(node, names):
    for name in names:
        disk(node, name).mkdir(exist_ok=True)
    paths = ",".join(str(disk(node, name)) for name in names)
    pathlib.Path(f"{node.data}.toml").write_text(f'disks = "{paths}"\n')
    if node.alive():
        node.process.send_signal(signal.SIGHUP)


def with_disks(cluster, names="ab"):
    for node in cluster.nodes:
        set_disks(node, names)
        node.options = [*node.options, "--config", f"{node.data}.toml"]
    return cluster


def fragments(*roots):
    return [one for root in roots for one in pathlib.Path(root).glob("**/fragments-*/*.*/*-*")]


def coded(node, code="2+1", bucket="b"):
    surely(node, "FILE.CREATE", bucket)
    return asterias(node, "storage", "set", bucket, code)


def upload(node, *names, size=4 * MIB):
    files = {f"b/{name}": os.urandom(size) for name in names}
    for path, data in files.items():
        assert isinstance(reply := surely(node, "FILE.PUT", path, data), list), reply
    return files


def expect_files(node, files):
    assert [path for path, data in files.items() if surely(node, "FILE.GET", path) != data] == []


def await_census(node, **wanted):
    """Waits until no work is left, and the census has these figures."""

    def is_reached():
        status = told(node, "storage", "status")
        census = status["census"]
        census["ratio"] = round(census["stored_bytes"] / max(census["bytes"], 1), 2)
        is_calm = status["current"] and not status["converting"] and not census["bytes_left"]
        seen[:] = [wanted, status]
        return is_calm and census | wanted == census and status

    seen: list[object] = []  # for the message of a failure
    return poll(is_reached, PATIENCE, seen, ignoring=AssertionError)


def findings(node):
    return json.loads(finished(node, "why", "--json").stdout)["findings"]


def await_finding(node, code):
    poll(lambda: code.encode() in finished(node, "why", "--json").stdout, PATIENCE, code)


def await_fragments(root, count):
    poll(lambda: len(fragments(root)) == count, PATIENCE, f"{count} fragments", ignoring=OSError)


def number_of(node):
    return poll(node.status, PATIENCE, "the status")["node"]


def with_file(start_cluster, cluster, names):
    """Starts a cluster of one node with these disks, and returns the node and its files."""
    (node,) = cluster.nodes
    set_disks(node, names)
    node.options = [*node.options, "--config", f"{node.data}.toml"]
    start_cluster(cluster)
    coded(node, "copies")
    return node, upload(node, "k")


def mount(cluster, name, options):
    path = disk(cluster.nodes[0], name)
    path.mkdir()
    tell("mount", "-t", "tmpfs", "-o", options, "tmpfs", str(path))
    cluster.when_ended.append(lambda: path.is_mount() and tell("umount", "--lazy", str(path)))
    return path


def await_states(node, **wanted):
    def are_reached():
        disks = told(node, "storage", "status")["disks"]
        return {one["path"].rpartition("-")[2]: one["state"] for one in disks} == wanted

    poll(are_reached, PATIENCE, f"the disks {wanted}", ignoring=AssertionError)
