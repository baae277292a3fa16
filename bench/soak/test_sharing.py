"""A large file and the DHT, among agents in network namespaces.

    unshare --net --map-root-user /usr/bin/python3 bench/soak/sharing.py [files|values]
"""
import concurrent.futures
import filecmp
import os
import pathlib
import random
import sys
import tempfile
import time
from collections.abc import Callable

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2] / d) for d in ("tests", "bench")]
from _agents import Agent, Agents, Hosts  # noqa: E402
from _cluster import ASTERIAS  # noqa: E402
from _tap import poll  # noqa: E402
from soak.agents import figure, missed, own_mebibytes  # noqa: E402

MIB = 2**20
SIZE, VALUES = 100 * MIB, 1000
Way = Callable[[Agent, list[Agent], str], None]


def file_of(agent: Agent) -> str:
    return f"{agent.data}.file"


def begin(agents: list[Agent], file_id: str, rate: int = 0) -> None:
    for agent in agents:
        agent.ask("fetch", file_of(agent), rate, file_id, 0, "new")


def finish(agents: list[Agent]) -> None:
    for agent in agents:
        poll(lambda one=agent: one.ask("shares", file_of(one))["ready"], 300, agent.name)


def at_once(_: Agent, others: list[Agent], file_id: str) -> None:
    begin(others, file_id)
    finish(others)


def in_turn(_: Agent, others: list[Agent], file_id: str) -> None:
    for agent in others:
        agent.json("fetch", file_id, file_of(agent))


def origin_dies(origin: Agent, others: list[Agent], file_id: str) -> None:
    begin(others, file_id, 4 * MIB)
    pieces = origin.ask("shares", file_of(origin))["pieces"]
    poll(lambda: origin.ask("shares", file_of(origin))["pieces_out"] == pieces, 300, "all are out")
    origin.kill()
    most = max(agent.ask("shares", file_of(agent))["done_bytes"] for agent in others)
    figure("% that the furthest receiver had when the origin died", 100 * most / SIZE, 99)
    finish(others)


def spread(agents: Agents, name: str, way: Way) -> None:
    origin, *others = agents.all
    pathlib.Path(file_of(origin)).write_bytes(os.urandom(SIZE))
    file_id = origin.json("share", file_of(origin))["id"]
    began, before = time.monotonic(), origin.traffic()[0]
    way(origin, others, file_id)
    figure(f"{name}: seconds for 30 receivers", time.monotonic() - began, 300)
    if origin in agents.running():
        figure(f"{name}: copies that left the origin", (origin.traffic()[0] - before) / SIZE, 3)
    for agent in others:
        assert filecmp.cmp(file_of(origin), file_of(agent), shallow=False), agent.name
        agent.ask("unshare", file_id)
        os.remove(file_of(agent))


def files(agents: Agents, hosts: Hosts) -> None:
    agents.start(31)
    spread(agents, "at once", at_once)
    spread(agents, "in turn", in_turn)
    hosts.lose(5)
    spread(agents, "at once with 5 % loss", at_once)
    hosts.lose(0)
    spread(agents, "the origin dies", origin_dies)
    time.sleep(15)
    figure("MiB of the largest agent afterwards", max(map(own_mebibytes, agents.running())), 12)


def values(agents: Agents, hosts: Hosts) -> None:
    def put(key: int) -> int:
        return random.choice(agents.running()).ask("put", key, f"value {key}", 3_600_000)["copies"]

    def is_lost(key: int) -> bool:
        return random.choice(agents.running()).ask("get", key)["value"] != f"value {key}"

    def total(metric: str) -> int:
        return sum(agent.metric(metric) for agent in agents.running())

    hosts.lose(5)
    agents.start(100)
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        figure("copies that a put lacked, at worst", 20 - min(pool.map(put, range(VALUES))), 1)
        before = total("dht_sent_bytes_total")
        time.sleep(30)
        idle = (total("dht_sent_bytes_total") - before) / 30 / 100
        figure("bytes a second that the DHT of an idle agent sends", idle, 100)
        figure("MiB of the largest agent", max(map(own_mebibytes, agents.all)), 12)
        for _ in range(3):
            for victim in random.sample(agents.running(), round(0.3 * len(agents.running()))):
                victim.kill()
            began, left = time.monotonic(), len(agents.running())
            figure(f"values lost with {left} agents left", sum(pool.map(is_lost, range(VALUES))), 0)
            poll(lambda: total("dht_keys") >= 20 * VALUES, 180, "the copies are restored")
            figure("seconds until the copies are restored", time.monotonic() - began, 120)


def main() -> None:
    hosts = Hosts()
    for part in (files, values):
        if sys.argv[1:] in ([], [part.__name__]):
            with tempfile.TemporaryDirectory() as folder, Agents(ASTERIAS, folder, hosts) as agents:
                part(agents, hosts)
    sys.exit(f"missed: {'; '.join(missed)}" if missed else 0)


if __name__ == "__main__":
    main()
