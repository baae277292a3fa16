"""A cluster that is founded as the standby of another one, and the command `asterias site`."""
import json
from typing import Any

from _cluster import Cluster, run
from _tap import PATIENCE, poll


def site(cluster: Cluster, *words: object, code: int = 0) -> Any:
    """Runs `asterias site` at the nodes that are up, and returns its JSON."""
    nodes = ",".join("{}:{}".format(*node.http) for node in cluster.running())
    words += (*cluster.nodes[0].login_options,)
    return json.loads(run("site", *words, "--json", "--node", nodes, code=code, timeout=600).stdout)


def await_phase(cluster: Cluster, phase: str) -> None:
    poll(lambda: site(cluster)["phase"] == phase, PATIENCE, f"the phase {phase}")


def await_copy(cluster: Cluster) -> None:
    """Waits until the standby has a moment, at which it can be read and promoted."""

    def has_moment() -> bool:
        status = site(cluster)
        return status["phase"] == "following" and "lag_ms" in status

    poll(has_moment, PATIENCE, "the first copy")


class Standby(Cluster):
    """Takes the arguments of Cluster. The keyspaces come from the primary."""

    def __init__(self, token: str, *init: object, **arguments: Any) -> None:
        super().__init__(**arguments)
        self.init = ("--standby", token, *init)

    def found(self) -> None:
        sizes = ("--nodes", len(self.nodes), "--shards", self.shards)
        run("init", "--data", self.nodes[0].data, *sizes, *self.init, code=0)
