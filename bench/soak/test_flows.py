"""Checks of flows: their rate, the cost of those that sleep, churn, and a flood beside SET."""
import argparse
import asyncio
import concurrent.futures
import contextlib
import json
import multiprocessing
import socket
import time
from collections.abc import Iterator
from typing import Any

import pytest
from _cluster import Cluster
from _flows import definition
from _locks import surely
from _resp import encode
from _tap import equal, expect, poll
from soak.claims import Claims
from processes import cpu_seconds
from soak.churn import SECONDS, SMALL_CACHE, Churn, age
from soak.flood import Bystander
from soak.nodes import new_cluster

RATE_LEAST = 1000
SLEEPING_SHARE_MAX = 0.01
BATCH, RUNNING_MOST = 100, 1000

CALL = {"call": "echo", "path": "/${run.id}", "body": {"order": "${input.order}"}}
WRITE = {"transaction": [["SET", "order:${run.id}", "${input.order}", "EX", 10]]}
MESSAGE = {"queue": "mail", "body": "${run.id}"}
SHAPES: dict[str, list[dict[str, Any]]] = {
    "three calls": [CALL, CALL, CALL],
    "a call, a transaction and a message": [CALL, WRITE, MESSAGE],
}


class Answerer(asyncio.Protocol):
    """Answers each request at its first bytes. The proxy sends one at a time on a connection."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.WriteTransport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        if data.startswith(b"POST "):
            self.transport.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")


def serve(listener: socket.socket) -> None:
    loop = asyncio.new_event_loop()
    loop.run_until_complete(loop.create_server(Answerer, sock=listener, backlog=1024))
    loop.run_forever()


@contextlib.contextmanager
def shop(chosen: argparse.Namespace, *options: str) -> Iterator[Cluster]:
    """A balancer that hands a lead over would raise a term, so it is off."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        service = multiprocessing.Process(target=serve, args=[listener], daemon=True)
        service.start()
        try:
            with new_cluster(chosen, "--balance", "off", *options) as cluster:
                node = cluster.nodes[0]
                surely(node, "SERVICE.REGISTER", "echo", "echo", *listener.getsockname())
                surely(node, "QUEUE.CREATE", "mail", "MAXLEN", 1000, "OVERFLOW", "drop-head")
                counts(cluster)
                yield cluster
        finally:
            service.kill()


def counts(cluster: Cluster) -> dict[str, int]:
    return json.loads(surely(cluster.nodes[0], "FLOW.LIST", "COUNT", 1))["counts"]


def drive(cluster: Cluster, text: str, seconds: float) -> float:
    """Keeps a number of runs under way. Returns how many have completed in each second."""
    starts = BATCH * encode("FLOW.START", "order", text, "INPUT", '{"order": 7}')
    before, begin, started = counts(cluster), time.monotonic(), 0
    with cluster.nodes[0].resp_client(60) as client:
        while time.monotonic() < begin + seconds:
            if json.loads(client.call("FLOW.LIST", "COUNT", 1))["counts"]["running"] > RUNNING_MOST:
                time.sleep(0.01)
                continue
            client.send(starts)
            started += sum(isinstance(client.reply(), bytes) for _ in range(BATCH))
    poll(lambda: counts(cluster)["running"] == 0, 120, "the end of all runs")
    rate = started / (time.monotonic() - begin)
    equal(counts(cluster)["completed"] - before["completed"], started, "completed runs")
    return rate


def pids_of(cluster: Cluster) -> list[int]:
    return [node.process.pid for node in cluster.nodes if node.process]


@pytest.mark.soak("flows-rate")
def test_flows_rate(claims: Claims, chosen: argparse.Namespace) -> None:
    """Three nodes complete 1,000 flows of three steps a second (1 min)."""
    seconds = chosen.seconds or 20
    for name, steps in SHAPES.items():
        with shop(chosen) as cluster, claims.claim(f"{RATE_LEAST} flows of {name} a second"):
            used = cpu_seconds(pids_of(cluster))
            rate = drive(cluster, definition(*steps), seconds)
            each = (cpu_seconds(pids_of(cluster)) - used) / counts(cluster)["completed"]
            print(f"  {name}: {rate:.0f} flows/s, {each * 1e6:.0f} us of CPU each", flush=True)
            expect(rate >= RATE_LEAST, f"only {rate:.0f}")


def share_of_core(cluster: Cluster, seconds: float) -> float:
    """Of all nodes together."""
    before = cpu_seconds(pids_of(cluster))
    time.sleep(seconds)
    return float(cpu_seconds(pids_of(cluster)) - before) / seconds


@pytest.mark.soak("flows-sleeping")
def test_flows_sleeping(claims: Claims, chosen: argparse.Namespace) -> None:
    """100,000 waiting flows cost under 1 % of a core (3 min)."""
    count, seconds = chosen.size // 10, chosen.seconds or 30
    nap = definition({"sleep": "1d"}, WRITE)
    waiting = {
        "sleeping flows": encode("FLOW.START", "nap", nap, "INPUT", '{"order": 7}'),
        "calls of a service that is away": encode("FLOW.CALL", "away", "POST", "/"),
    }
    for name, command in waiting.items():
        with shop(chosen) as cluster, cluster.nodes[0].resp_client(60) as client:
            idle = share_of_core(cluster, seconds)
            for _ in range(count // BATCH):
                client.send(BATCH * command)
                expect(all(isinstance(client.reply(), bytes) for _ in range(BATCH)), "a start")
            time.sleep(seconds / 3)  # for the compactions behind the load
            share = share_of_core(cluster, seconds)
            print(f"  three nodes use {idle:.2%} of a core, and {share:.2%} with {count} {name}")
            with claims.claim(f"{count} {name} cost under {SLEEPING_SHARE_MAX:.0%} of a core"):
                equal(counts(cluster)["running"], count, "runs")
                expect(share - idle < SLEEPING_SHARE_MAX, f"they cost {share - idle:.2%}")


def churn_steps() -> str:
    """{size} runs wait for a signal. Of the oldest, one completes and one is compensated."""
    undone = {"transaction": [["INCR", "n"]], "compensation": {"transaction": [["DECR", "n"]]}}
    steps: list[dict[str, Any]] = [undone]
    steps += [{"signal": "go", "timeout": "1h"}, {"call": "echo"}]
    text = definition(*steps, keep="1s").replace("{", "{{").replace("}", "}}")
    return f"""FLOW.START {{key}} '{text}' ID {{new}}; FLOW.SIGNAL {{key}} {{old}} go
        FLOW.START {{brief}} '{text}' ID {{new}}; FLOW.CANCEL {{brief}} {{new}}
        FLOW.SHOW {{key}} {{oldest}}; FLOW.SHOW {{key}} {{new}}
        FLOW.LIST NAME {{key}} COUNT 5; FLOW.LIST STATE running COUNT 5"""


@pytest.mark.soak("flows-ageing")
def test_flows_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    """Under churn on flows, no cost grows (5 min)."""
    with shop(chosen, *SMALL_CACHE) as cluster:
        churns = [Churn("flows", churn_steps(), pipelined) for pipelined in (True, False)]
        age(claims, cluster, "@flows", churns, RATE_LEAST, chosen.seconds or SECONDS)


@pytest.mark.soak("flows-flood", build="asterias asterias-load")
@pytest.mark.parametrize("name", SHAPES, ids=["calls", "mixed"])
def test_flows_flood(claims: Claims, chosen: argparse.Namespace, name: str) -> None:
    """A flood of flows hardly delays a SET (1 min)."""
    seconds = chosen.seconds or 30
    with shop(chosen) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        bystander = Bystander(claims, cluster, chosen, seconds)
        flood = pool.submit(drive, cluster, definition(*SHAPES[name]), seconds + 1)
        bystander.claim_little_delay(f"flows of {name}")
        with claims.claim(f"all flows of {name} complete"):
            print(f"  beside {flood.result():.0f} flows/s", flush=True)
        bystander.claim_no_election()
