"""Rounds of commands that a client sends to a cluster, and what they cost as time goes by."""
import dataclasses
import re
import subprocess
import time
from collections.abc import Callable

from _cluster import Cluster, Node
from _tap import expect

PARTS = 5  # of a run: minutes, by default
ROUND_SECONDS_MAX = 120


@dataclasses.dataclass
class Part:
    commands: int = 0
    seconds: float = 0


class Rounds:
    """The rounds of one client, in a run that begins now and lasts `seconds`."""

    def __init__(self, client: Callable[[list[str]], list[str]], seconds: float) -> None:
        """`client` sends commands, and returns the errors."""
        self.client, self.seconds = client, seconds
        self.begin = time.monotonic()
        self.parts = [Part() for _ in range(PARTS)]
        self.errors: list[str] = []

    def elapsed(self) -> float:
        return time.monotonic() - self.begin

    def send(self, commands: list[str]) -> None:
        begun = self.elapsed()
        errors = self.client(commands)
        self.errors += [f"after {begun:.0f} s: {error}" for error in errors]
        part = self.parts[min(int(begun / self.seconds * PARTS), PARTS - 1)]
        part.commands += len(commands)
        part.seconds += self.elapsed() - begun

    def report(self, name: str) -> None:
        costs = [f"{1e6 * p.seconds / p.commands:.0f}" if p.commands else "-" for p in self.parts]
        print(
            f"  {name}: {sum(part.commands for part in self.parts):,} commands,"
            f" {len(self.errors)} errors; us for each, by fifth of the run: {' '.join(costs)}",
            flush=True,
        )

    def expect_no_error(self) -> None:
        expect(any(part.commands for part in self.parts), "no round has ended")
        expect(not self.errors, f"{len(self.errors)} errors, the first {''.join(self.errors[:1])}")

    def expect_steady(self, ratio_max: float) -> None:
        first, last = self.parts[0], self.parts[-1]
        expect(first.commands and last.commands, "a round took longer than a fifth of the run")
        ratio = (last.seconds / last.commands) / (first.seconds / first.commands)
        expect(ratio <= ratio_max, f"it costs {ratio:.2f} times as much")


def send(node: Node, commands: list[str], pipelined: bool) -> list[str]:
    """Sends all commands at once, or each after the reply to the one before. Returns the errors."""
    command = ["redis-cli", "-h", node.resp[0], "-p", str(node.resp[1])]
    command.append("--pipe" if pipelined else "--csv")
    try:
        done = subprocess.run(
            command,
            input="\n".join(commands) + "\n",
            capture_output=True,
            text=True,
            timeout=ROUND_SECONDS_MAX,
            check=False,
        )
    except subprocess.TimeoutExpired:
        return [f"a round did not end within {ROUND_SECONDS_MAX} s"]
    errors, lines = done.stderr.splitlines(), done.stdout.splitlines()
    if pipelined:  # redis-cli writes error replies to stderr, and a tally at the end
        complete = re.search(rf"replies: {len(commands)}$", done.stdout, re.M) is not None
    else:
        errors += [line for line in lines if line.startswith("ERROR,")]
        complete = len(lines) == len(commands)
    return errors if complete else [*errors, "replies are missing"]


def terms(cluster: Cluster) -> int:
    """The sum of the terms of all groups. Each election adds at least one."""
    highest: dict[str, int] = {}
    for node in cluster.running():
        status = node.status(30)
        expect(status, f"{node} does not report its status")
        for group in status["groups"]:
            highest[group["keyspace"]] = max(highest.get(group["keyspace"], 0), group["term"])
    return sum(highest.values())
