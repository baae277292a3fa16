"""Steady churn, under which the cost of a command, the disk and the memory must not grow."""
import concurrent.futures
import functools
import time

from _cluster import Cluster, Node, run
from _tap import equal, expect
from soak.claims import Claims
from processes import cpu_seconds, pss_mib
from soak.nodes import disk_mib, order
from soak.rounds import PARTS, Rounds, send, terms

SECONDS = 300
COST_RATIO_MAX = 1.5
SIZES = (20, 500)  # a collection of more than 128 elements is stored in another way
ROUND_SECONDS = 0.5
UNPIPELINED_SHARE = 0.1  # of the rate of a pipelined client
GROWTH_RATIO_MAX, GROWTH_ALLOWED_MIB = 1.25, 32
# A large cache would still be filling at the end of the run, which looks like a leak.
SMALL_CACHE = ("--cache", "32MiB")
# These commands follow the filling of a collection.
SETUP = {"streams": ["XGROUP CREATE {key} g $"]}


class Churn:
    """The commands of one client, for a collection of each size."""

    def __init__(self, kind: str, steps: str, pipelined: bool) -> None:
        self.name = f"{kind}, {'pipelined' if pipelined else 'not pipelined'}"
        self.key = f"{kind.replace(' ', '-')}-{int(pipelined)}"
        self.pipelined, self.setup = pipelined, SETUP.get(kind, [])
        self.patterns = [each.strip() for each in steps.replace("\n", ";").split(";")]
        self.next = 1_000_000  # all numbers have the same length

    def step(self, size: int, new: int) -> list[str]:
        key, old = f"{self.key}-{size}", new - size
        words = {"key": key, "brief": f"{key}-{new // size}", "value": f"{new:064}"}
        numbers = {"new": new, "old": old, "oldest": old + 1, "middle": new - size // 2}
        fields = {**words, **numbers, "size": size, "beyond": size + 1, "turn": new % 3}
        return [pattern.format_map(fields) for pattern in self.patterns]

    def send(self, node: Node, commands: list[str]) -> list[str]:
        """Returns the errors."""
        return send(node, commands, self.pipelined)

    def filling(self) -> list[str]:
        adds = [self.step(size, self.next - n)[0] for size in SIZES for n in range(size, 0, -1)]
        return adds + [one.format(key=f"{self.key}-{size}") for size in SIZES for one in self.setup]

    def round(self, count: float) -> list[str]:
        commands: list[str] = []
        while len(commands) < count:
            for size in SIZES:
                commands += self.step(size, self.next)
            self.next += 1
        return commands

    def run(self, rounds: Rounds, rate: float, due: float) -> None:
        """Sends a round every ROUND_SECONDS from `due` on. A late round is not made up for."""
        count = rate * ROUND_SECONDS * (1 if self.pipelined else UNPIPELINED_SHARE)
        while due < rounds.seconds:
            commands = self.round(count)
            time.sleep(max(0, due - rounds.elapsed()))
            rounds.send(commands)
            due += ROUND_SECONDS * (1 + (rounds.elapsed() - due) // ROUND_SECONDS)


def watch(cluster: Cluster, seconds: float, keyspace: str, heir: Node) -> dict[str, list[float]]:
    """Hands the lead over in the middle. Returns the peaks of disk and memory in each part."""
    pids, begin = [node.process.pid for node in cluster.nodes if node.process], time.monotonic()
    peaks = {"disk": PARTS * [0.0], "memory": PARTS * [0.0]}
    used, handed_over = [cpu_seconds(pids)], False
    for part in range(PARTS):
        while (elapsed := time.monotonic() - begin) < seconds * (part + 1) / PARTS:
            if elapsed >= seconds / 2 and not handed_over:
                order(cluster, "transfer", heir, keyspace=keyspace)
                handed_over = True
            peaks["disk"][part] = max(peaks["disk"][part], *map(disk_mib, cluster.nodes))
            peaks["memory"][part] = max(peaks["memory"][part], *(pss_mib([pid]) for pid in pids))
            time.sleep(min(2, seconds / 50))
        used.append(cpu_seconds(pids))
    spent = " ".join(f"{after - before:.1f}" for before, after in zip(used, used[1:]))
    print(f"  processor seconds of all nodes, by fifth of the run: {spent}", flush=True)
    return peaks


def age(
    claims: Claims,
    cluster: Cluster,
    keyspace: str,
    churns: list[Churn],
    rate: float,
    seconds: float,
) -> None:
    """Runs the churns side by side, at `rate` commands a second for each that is pipelined."""
    # Otherwise the balancer may hand the lead back.
    told = run("config", "set", "balance", "repair", "--node", "%s:%d" % cluster.nodes[0].http)
    expect(told.returncode == 0, told.stderr)
    gateway, heir = cluster.followers(keyspace)  # the gateway never leads
    for churn in churns:
        equal(churn.send(gateway, churn.filling()), [], churn.name)
    before = terms(cluster)
    clients = {churn: Rounds(functools.partial(churn.send, gateway), seconds) for churn in churns}
    with concurrent.futures.ThreadPoolExecutor(len(churns)) as pool:
        # The rounds begin in turn, so that the time of a round is mostly its own.
        running = [
            pool.submit(churn.run, rounds, rate, ROUND_SECONDS * i / len(churns))
            for i, (churn, rounds) in enumerate(clients.items())
        ]
        peaks: dict[str, list[float]] = {}
        with claims.claim("ageing: the lead is handed over under load"):
            peaks = watch(cluster, seconds, keyspace, heir)
        for client in running:
            client.result()
    for churn, rounds in clients.items():
        rounds.report(churn.name)
        with claims.claim(f"{churn.name}: no command fails"):
            rounds.expect_no_error()
        with claims.claim(f"{churn.name}: the last fifth costs at most 1.5 times the first"):
            rounds.expect_steady(COST_RATIO_MAX)
    with claims.claim("ageing: there is no election but that of the transfer"):
        equal(terms(cluster) - before, 1, "new terms")
    for what, mib in peaks.items():
        shown = " ".join(f"{each:.0f}" for each in mib)
        print(f"  {what} of a node at most, MiB, by fifth of the run: {shown}")
        with claims.claim(f"ageing: the {what} of a node stays bounded"):
            most = GROWTH_RATIO_MAX * max(mib[:3]) + GROWTH_ALLOWED_MIB
            expect(mib[-1] <= most, f"it has grown to {mib[-1]:.0f} MiB")
