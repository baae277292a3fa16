"""A cluster that grows from one node to five and shrinks to three, step by step, for the test and
for the long check."""
import json
import shutil

from _cluster import Cluster, run
from _tap import LONG_PATIENCE, SHORT_PATIENCE, poll


def command(node, *words, code=0):
    """Asks this node. What the command printed."""
    done = run(*words, "--node-address", "{}:{}".format(*node.http), timeout=600)
    assert done.returncode == code, f"exit code of {words} ({done.stderr[-300:]})"
    return done.stdout if code == 0 else done.stderr


def listed(node):
    return json.loads(command(node, "node", "list", "--json"))


def holders(node):
    """{keyspace: the numbers of its nodes}"""
    groups = json.loads(command(node, "replica", "list", "--json"))["groups"]
    return {g["keyspace"]: sorted(m["node"] for m in g["members"]) for g in groups}


class Growing(Cluster):
    def __init__(self):
        super().__init__(nodes=1, keyspaces=["orders"])

    def settle(self):
        poll(lambda: listed(self.running()[-1])["settled"], LONG_PATIENCE, "the end of all moves")
        return holders(self.running()[-1])

    def to_three(self):
        """One node becomes three, and every keyspace gets three copies."""
        command(self.nodes[0], "config", "set", "balance-after", "1s")
        self.add_node()
        self.add_node("--shards", "2")
        assert self.settle() == dict.fromkeys(["system", "default", "orders"], [1, 2, 3])

    def to_five(self):
        """Two more nodes get their share of the copies."""
        self.add_node()
        self.add_node()
        held = self.settle()
        assert held["system"] == [1, 2, 3, 4, 5]
        assert set(held["default"] + held["orders"]) == {1, 2, 3, 4, 5}

    def drain_one(self):
        """The founder is drained and removed, and its process ends."""
        first = self.nodes[0]
        command(first, "node", "drain", 1)
        assert listed(first)["nodes"][0]["copies"] == 0, "copies on the drained node"
        command(first, "node", "remove", 1)
        assert first.process.wait(SHORT_PATIENCE) == 0, "exit code of the removed node"
        first.process = None

    def kill_one(self):
        """The copies of a killed node are made anew without an order, and it is removed."""
        last = self.nodes[-1]
        command(last, "config", "set", "replace-after", "3s")
        self.nodes[1].kill()
        poll(
            lambda: listed(last)["nodes"][0].get("bytes_left") == 0,
            LONG_PATIENCE,
            "its replacement",
        )
        assert self.settle() == dict.fromkeys(["system", "default", "orders"], [3, 4, 5])
        command(last, "node", "remove", 2)
        assert [each["node"] for each in listed(last)["nodes"]] == [3, 4, 5]

    def lose_disk(self):
        """A node that lost its disk is refused with --join, and takes its place with --replace."""
        node = self.nodes[3]
        node.kill()
        shutil.rmtree(node.data)
        node.join = self.nodes[4]
        node.start()
        assert (node.process.wait(SHORT_PATIENCE), "--replace 4" in node.log()) == (5, True)
        node.options = ["--replace", "4"]
        self.revive(node)
        assert self.settle() == dict.fromkeys(["system", "default", "orders"], [3, 4, 5])

    def steps(self):
        return [self.to_three, self.to_five, self.drain_one, self.kill_one, self.lose_disk]
