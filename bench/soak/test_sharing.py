"""100 MiB reach 30 agents with little from the origin, and DHT values survive many deaths."""
import concurrent.futures
import filecmp
import functools
import os
import pathlib
import random
import tempfile
import time
from collections.abc import Callable, Iterator

import pytest
from _agents import Agent, Agents, Hosts
from _cluster import ASTERIAS
from _tap import poll
from soak.claims import Claims
from soak.agent_figures import figure, own_mebibytes
from soak.commands import output_of

pytestmark = pytest.mark.soak("sharing")

MIB = 2**20
SIZE, VALUES = 100 * MIB, 1000
Way = Callable[[Agent, list[Agent], str], None]


@pytest.fixture
def hosts() -> Hosts:
    return Hosts()


@pytest.fixture
def agents(hosts: Hosts) -> Iterator[Agents]:
    with tempfile.TemporaryDirectory() as folder, Agents(ASTERIAS, folder, hosts) as started:
        yield started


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


def origin_dies(claims: Claims, origin: Agent, others: list[Agent], file_id: str) -> None:
    begin(others, file_id, 4 * MIB)
    pieces = origin.ask("shares", file_of(origin))["pieces"]
    poll(lambda: origin.ask("shares", file_of(origin))["pieces_out"] == pieces, 300, "all are out")
    origin.kill()
    most = max(agent.ask("shares", file_of(agent))["done_bytes"] for agent in others)
    figure(claims, "% that the furthest receiver had at the origin's death", 100 * most / SIZE, 99)
    finish(others)


def spread(claims: Claims, agents: Agents, name: str, way: Way) -> None:
    origin, *others = agents.all
    pathlib.Path(file_of(origin)).write_bytes(os.urandom(SIZE))
    file_id = origin.json("share", file_of(origin))["id"]
    began, before = time.monotonic(), origin.traffic()[0]
    way(origin, others, file_id)
    figure(claims, f"{name}: seconds for 30 receivers", time.monotonic() - began, 300)
    if origin in agents.running():
        sent = origin.traffic()[0] - before
        figure(claims, f"{name}: copies that left the origin", sent / SIZE, 3)
    for agent in others:
        assert filecmp.cmp(file_of(origin), file_of(agent), shallow=False), agent.name
        agent.ask("unshare", file_id)
        os.remove(file_of(agent))


@pytest.mark.namespaces
def test_files(claims: Claims, agents: Agents, hosts: Hosts) -> None:
    agents.start(31)
    spread(claims, agents, "at once", at_once)
    spread(claims, agents, "in turn", in_turn)
    hosts.lose(5)
    spread(claims, agents, "at once with 5 % loss", at_once)
    hosts.lose(0)
    spread(claims, agents, "the origin dies", functools.partial(origin_dies, claims))
    time.sleep(15)
    largest = max(map(own_mebibytes, agents.running()))
    figure(claims, "MiB of the largest agent afterwards", largest, 12)


@pytest.mark.namespaces
def test_values(claims: Claims, agents: Agents, hosts: Hosts) -> None:
    def put(key: int) -> int:
        return random.choice(agents.running()).ask("put", key, f"value {key}", 3_600_000)["copies"]

    def is_lost(key: int) -> bool:
        return random.choice(agents.running()).ask("get", key)["value"] != f"value {key}"

    def total(metric: str) -> int:
        return sum(agent.metric(metric) for agent in agents.running())

    hosts.lose(5)
    agents.start(100)
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        fewest = min(pool.map(put, range(VALUES)))
        figure(claims, "copies that a put lacked, at worst", 20 - fewest, 1)
        before = total("dht_sent_bytes_total")
        time.sleep(30)
        idle = (total("dht_sent_bytes_total") - before) / 30 / 100
        figure(claims, "bytes a second that the DHT of an idle agent sends", idle, 100)
        figure(claims, "MiB of the largest agent", max(map(own_mebibytes, agents.all)), 12)
        for _ in range(3):
            for victim in random.sample(agents.running(), round(0.3 * len(agents.running()))):
                victim.kill()
            began, left = time.monotonic(), len(agents.running())
            lost = sum(pool.map(is_lost, range(VALUES)))
            figure(claims, f"values lost with {left} agents left", lost, 0)
            poll(lambda: total("dht_keys") >= 20 * VALUES, 180, "the copies are restored")
            figure(claims, "seconds until the copies are restored", time.monotonic() - began, 120)


def test_simulated_members() -> None:
    output_of(ASTERIAS, "lab", "kademlia", "--members", 10_000)
