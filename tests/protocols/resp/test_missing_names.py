"""Every command of the facets with a keyspace of their own, on what does not exist while other
things do. The node lists the commands with their arguments, so a new one is tried too."""
import itertools
import json
from collections.abc import Iterator
from typing import Any

from _cluster import Cluster, Node
from _locks import fields, surely
from _resp import Error, pipeline
from _tap import PATIENCE

Words = list[Any]

GROUPS = {b"file", b"flow", b"job", b"lock", b"queue", b"service", b"topic"}
FLOW = json.dumps({"step": [{"name": "m", "signal": "m"}]})
PROGRAM = json.dumps({"command": ["true"]})
# The values of arguments, by their names. "1" serves for all others.
VALUES = {
    "cursor": ["0:0", "7:9", "7"],
    "definition": [FLOW],
    "description": [PROGRAM],
    "json": ["{}"],
    "kind": ["service", "route"],
    "method": ["GET"],
    "path": ["/"],
    "position": ["latest", "7"],
    "schedule": ["0 0 1 1 *"],
    "type": ["direct"],
    "address": ["127.0.0.1"],
    "conditions": ["a = b"],
    "partition": ["0", "99"],
}
NAMES = {"bucket", "destination", "group", "id", "name", "prefix", "queue", "step", "target"}
# What deletes comes last, so that the other commands find the existing things.
LAST = ("delete", "drop", "revoke", "deregister", "release", "leave", "rename", "kill", "cancel")


def fill(node: Node) -> dict[str, Words]:
    """Makes a thing of each kind under the name `m`. Returns the values that the node chose."""
    lease = surely(node, "LEASE.GRANT", 600_000)
    for words in [
        ["FILE.CREATE", "m"],
        ["FILE.PUT", "m/m", "text"],
        ["FLOW.START", "m", FLOW, "ID", "m"],
        ["LOCK.ACQUIRE", "m", lease],
        ["GROUP.JOIN", "m", lease],
        ["QUEUE.PUT", "m", "text"],
        ["EXCHANGE.CREATE", "m", "direct"],
        ["EXCHANGE.BIND", "m", "m", "m"],
        ["SERVICE.REGISTER", "m", "m", *node.http],
        ["PROXY.SET", "service", "m", "{}"],
        ["TOPIC.CREATE", "m", "PARTITIONS", 8],
        ["TOPIC.APPEND", "m", "text"],
        ["TOPIC.COMMIT", "m", "m", "0:0"],
    ]:
        reply = surely(node, *words)
        assert not isinstance(reply, Error), (words, reply)
    # Without --jobs, the nodes take an entry only until they have all reported that.
    surely(node, "JOB.CRON", "m", *VALUES["schedule"], PROGRAM)
    return {
        "lease": [24 * "0", lease],
        "port": [node.http[1]],
        "receipt": [fields(surely(node, "QUEUE.TAKE", "m")[0])["receipt"]],
        "upload": [surely(node, "FILE.BEGIN", "m/m"), "1"],
    }


class Sampler:
    """Makes the arguments of a command. Each missing name is new, since a command may create it."""

    def __init__(self, values: dict[str, Words]) -> None:
        self.values = values
        self.numbers = itertools.count()

    def values_of(self, part: dict[str, Any], is_file: bool) -> Words:
        name = part["name"].decode()
        if part["type"] != b"key" and name not in NAMES:
            return self.values.get(name, ["1"])
        number = next(self.numbers)
        names = [f"a{number}", f"z{number}", "m"]  # before what exists, behind it, and itself
        if is_file and name not in ("bucket", "queue"):
            return [f"m/{one}" for one in names] + [f"a{number}/m"]
        return names

    def forms_of(self, part: dict[str, Any], is_file: bool) -> list[Words]:
        token = [part["token"]] if "token" in part else []
        inner = [fields(one) for one in part.get("arguments", [])]
        if part["type"] == b"oneof":
            return [token + form for one in inner for form in self.forms_of(one, is_file)]
        if inner:
            return [token + form for form in self.lists_of(inner, is_file)]
        if part["type"] == b"pure-token":
            return [token]
        return [token + [value] for value in self.values_of(part, is_file)]

    def lists_of(self, parts: list[dict[str, Any]], is_file: bool) -> Iterator[Words]:
        """All combinations of the required arguments, alone and with each form of each option."""
        options = [part for part in parts if "optional" in part.get("flags", [])]
        for option in [None, *options]:
            chosen = [part for part in parts if part is option or part not in options]
            for forms in itertools.product(*(self.forms_of(part, is_file) for part in chosen)):
                yield list(itertools.chain(*forms))


def test_no_command_meets_an_internal_error(cluster: Cluster) -> None:
    """Two nodes are asked, so that each leader also receives commands over the network."""
    first = cluster.nodes[0]
    sampler = Sampler(VALUES | fill(first))
    rows = {name: fields(row) for name, row in fields(surely(first, "COMMAND", "DOCS")).items()}
    names = [name for name in rows if rows[name]["group"] in GROUPS and "asterias" not in name]
    assert {rows[name]["group"] for name in names} == GROUPS
    broken = []
    with first.resp_client(PATIENCE) as one, cluster.nodes[1].resp_client(PATIENCE) as other:
        for name in sorted(names, key=lambda name: name.endswith(LAST)):
            parts = [fields(part) for part in rows[name].get("arguments", [])]
            for client in (one, other):
                lists = sampler.lists_of(parts, is_file=name.startswith("file."))
                calls = [[name, *rest] for rest in lists]
                for call, reply in zip(calls, pipeline(client, *calls)):
                    if isinstance(reply, Error) and "bug of asterias" in str(reply):
                        broken.append((call, str(reply)))
    assert broken == []
    cluster.expect_alive()
