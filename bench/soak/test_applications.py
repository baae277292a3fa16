"""Programs that others wrote run as applications of one cluster, and a node is compared with the
servers that it replaces."""
import argparse
import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import tempfile
import threading
import time
from typing import Any

import _amqp
import _etcd
import _s3
import pytest
from _background import Child, beside, counts_until
from _cluster import Cluster, Node, free_ports, run
from _resp import Resp
from _sql import equip
from _tap import expect, poll
from _users import ROOT_PASSWORD, close
from processes import descendants, pss_mib
from rabbitmq import Rabbit
from soak.applications.programs import PATIENCE, Airflow, Mlflow, Program, Superset
from soak.claims import Claims
from soak.nodes import new_cluster, percent_of_core, pid_of
from soak.stores import minio

DOWN_SECONDS = 3


def as_root(node: Node, *words: str) -> dict:
    """Waits as long as PostgreSQL needs."""
    login = ["--user", "root", "--node", "{}:{}".format(*node.http), "--json"]
    environment = os.environ | {"ASTERIAS_PASSWORD": ROOT_PASSWORD}
    done = run(*words, *login, env=environment, timeout=PATIENCE)
    expect(done.returncode == 0, f"{words}: {done.stderr}")
    return dict(json.loads(done.stdout))


def work_until(program: Program, done: list[int], stop: threading.Event) -> None:
    for number in counts_until(stop):
        program.work(number)
        done.append(number)
        stop.wait(1)


def await_standbys(node: Node) -> None:
    def is_whole() -> bool:
        time.sleep(2)  # between two looks, each of which starts a program
        (server,) = as_root(node, "sql", "list")["servers"]
        roles = sorted(one["role"] for one in server["copies"])
        return roles == ["primary", "synchronous", "synchronous"] and not server["troubles"]

    poll(is_whole, PATIENCE, "three replicas of PostgreSQL", ignoring=Exception)


def kill_in_turn(cluster: Cluster, kills: int, done: list[list[int]]) -> None:
    """Each program finishes some work between two kills."""
    for turn in range(kills):
        victim, before = cluster.nodes[turn % len(cluster.nodes)], [len(one) for one in done]
        victim.kill()
        time.sleep(DOWN_SECONDS)
        victim.start()
        await_standbys(victim)

        def have_worked(counts: list[int] = before) -> bool:
            return all(len(one) > count for one, count in zip(done, counts))

        poll(have_worked, 2 * PATIENCE, f"work after the kill of {victim}")
        print(f"  {victim} was killed; pieces of work: {[len(one) for one in done]}", flush=True)


@pytest.mark.soak("applications")
def test_three_applications(
    claims: Claims, chosen: argparse.Namespace, kills: int = 3, only: str = ""
) -> None:
    """Airflow, Superset and MLflow finish their work on one cluster while nodes are killed."""
    cluster = new_cluster(chosen, amqp=True, s3=True)
    for node in cluster.nodes:
        equip(node)
    with cluster, contextlib.ExitStack() as stack:
        close(cluster)
        as_root(cluster.nodes[0], "sql", "create", "shared")
        programs: list[Program] = []
        # The variables of each application name another node, so each loses its own node once.
        for kind, node in zip((Airflow, Superset, Mlflow), cluster.nodes):
            if only and kind.name not in only.split("+"):
                continue
            made = as_root(node, "app", "create", kind.name, "--quota=1GiB", "--sql-in", "shared")
            folder = pathlib.Path(tempfile.mkdtemp(prefix=kind.name))
            programs.append(kind(made["variables"], folder))
            stack.callback(programs[-1].stop)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda program: program.start(), programs))
        done: list[list[int]] = [[] for _ in programs]
        with beside(*(functools.partial(work_until, *pair) for pair in zip(programs, done))):
            poll(lambda: all(done), PATIENCE, "the first work of each program")
            kill_in_turn(cluster, kills, done)
        for program, pieces in zip(programs, done):
            with claims.claim(f"{program.name} has all its work, and goes on"):
                program.work(len(pieces))
                program.check(len(pieces) + 1)
            print(f"figure: {program.name} did {len(pieces) + 1} pieces of work in {kills} kills")
        print(as_root(cluster.nodes[0], "app", "list"))
        cluster.expect_alive()


def use_once(redis: Resp, amqp: Any, etcd: _etcd.Routes, s3: Any, bucket: str) -> None:
    redis.call("SET", "k", "v")
    channel = _amqp.confirming(amqp)
    _amqp.put(channel, _amqp.new_queue(channel), "v")
    etcd.put("k", "v")
    s3.put_object(Bucket=bucket, Key="k", Body=100_000 * b"v")


def cost_at_rest(name: str, pids: list[int], seconds: float) -> tuple[float, float]:
    busy, memory = percent_of_core(pids, seconds), pss_mib(pids)
    print(f"figure: {name} at rest: {memory:.0f} MiB (PSS), {busy:.2f} % of a core", flush=True)
    return memory, busy


def cost_of_node(chosen: argparse.Namespace, seconds: float, nodes: int) -> tuple[float, float]:
    """Returns the cost of the busiest node."""
    with new_cluster(chosen, nodes=nodes, amqp=True, s3=True, etcd=True) as cluster:
        node = cluster.nodes[0]
        _etcd.serving(node.etcd)
        s3 = _s3.client(node)
        _s3.make_bucket(s3, "bucket")
        with node.resp_client() as redis, _amqp.connect(node.amqp) as amqp:
            use_once(redis, amqp, _etcd.Routes(node.etcd), s3, "bucket")
        costs = [cost_at_rest(f"{one} of {nodes}", [pid_of(one)], seconds) for one in cluster.nodes]
    return max(memory for memory, _ in costs), max(busy for _, busy in costs)


def cost_of_peers(seconds: float) -> tuple[float, float]:
    """Each is one server with its default settings."""
    redis_port, etcd_port, peer_port = free_ports(3)
    clients, peers = f"http://127.0.0.1:{etcd_port}", f"http://127.0.0.1:{peer_port}"
    etcd = ["etcd", "--listen-client-urls", clients, "--advertise-client-urls", clients]
    etcd += ["--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers]
    etcd += ["--initial-cluster", f"default={peers}", "--log-level", "error"]
    redis = ["redis-server", "--bind", "127.0.0.1", "--port", str(redis_port), "--logfile", "log"]
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        earlier = set(descendants(os.getpid()))
        for words in (redis, etcd):
            stack.enter_context(Child(words, cwd=folder))
        rabbit, store = stack.enter_context(Rabbit()), stack.enter_context(minio())
        s3 = store.client()
        s3.create_bucket(Bucket="bucket")
        with Resp(("127.0.0.1", redis_port)) as link, _amqp.connect(rabbit.addresses()[0]) as amqp:
            use_once(link, amqp, _etcd.Routes(("127.0.0.1", etcd_port)), s3, "bucket")
        pids = sorted(set(descendants(os.getpid())) - earlier)
        cost = cost_at_rest("Redis, RabbitMQ, MinIO and etcd together", pids, seconds)
    return cost


@pytest.mark.soak("beside-peers")
def test_a_node_beside_its_peers(claims: Claims, chosen: argparse.Namespace) -> None:
    """An idle node takes at most a quarter of what Redis, RabbitMQ, MinIO and etcd take (5 min)."""
    seconds = chosen.seconds or 60
    theirs = cost_of_peers(seconds)
    for nodes in 1, 3:  # the peers have no replicas, and so exchange no heartbeats
        ours = cost_of_node(chosen, seconds, nodes)
        for what, own, other in zip(("memory", "processor time"), ours, theirs):
            with claims.claim(f"a node of {nodes} takes at most a quarter of their {what}"):
                expect(4 * own <= other, f"it takes {own:.2f}, and they take {other:.2f}")
