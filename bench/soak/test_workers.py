"""What workers and watchers cost while they wait."""
import argparse
import contextlib
import socket
import statistics
import time

import pytest
from _cluster import Cluster
from _idle import allow_descriptors, pss
from _jobs import worker
from _resp import encode
from _tap import expect, poll
from soak.claims import Claims
from soak.nodes import new_cluster, percent_of_core


@pytest.mark.soak("idle-worker")
def test_idle_worker(claims: Claims, chosen: argparse.Namespace) -> None:
    """An idle rq worker and its nodes cost under 1 % of a core (1 min)."""
    seconds = chosen.seconds or 30
    with new_cluster(chosen) as cluster, claims.claim("an idle worker costs under 1 % of a core"):
        pids, node = [node.process.pid for node in cluster.nodes], cluster.followers()[0]
        alone = percent_of_core(pids, seconds)
        with worker(node) as process:
            poll(lambda: node.metric("asterias_resp_blocked_clients"), 30, "the worker waits")
            together = percent_of_core([*pids, process.pid], seconds)
            expect(process.poll() is None, "the worker has ended")
        print(f"  three nodes: {alone:.2f} % of a core; with a worker: {together:.2f} %")
        expect(together - alone < 1, f"it costs {together - alone:.2f} %")


def connect_all(
    stack: contextlib.ExitStack, address: tuple[str, int], requests: list[bytes], answer: bytes
) -> None:
    """Sends each request on a connection of its own, and waits for `answer` if there is one."""
    for request in requests:
        link, received = stack.enter_context(socket.create_connection(address, 30)), b""
        link.sendall(request)
        while answer not in received:
            part = link.recv(4096)
            expect(part, f"the node has closed a connection after {received!r}")
            received += part


def job_and_write_ms(cluster: Cluster) -> tuple[float, float]:
    node = cluster.followers()[0]
    jobs, writes = [], []
    with node.resp_client() as worker, cluster.followers()[1].resp_client() as producer:
        for _ in range(300):
            worker.send(encode("BLPOP", "timed", 0))
            time.sleep(0.01)  # the worker rests, as one without work does
            begin = time.perf_counter()
            producer.send(encode("RPUSH", "timed", "job"))
            worker.reply()
            jobs.append(time.perf_counter() - begin)
            producer.reply()
            time.sleep(0.01)
            begin = time.perf_counter()
            producer.call("SET", "written", "job")
            writes.append(time.perf_counter() - begin)
    return 1e3 * statistics.median(jobs), 1e3 * statistics.median(writes)


@pytest.mark.soak("waiting")
def test_waiting(claims: Claims, chosen: argparse.Namespace, count: int = 10_000) -> None:
    """10,000 blocked workers and watchers cost little, and a job arrives quickly (2 min)."""
    expect(allow_descriptors() > count + 1000, "this check needs more descriptors (ulimit -Hn)")
    seconds = chosen.seconds or 10
    with new_cluster(chosen, "--maxclients", str(count + 100)) as cluster:
        pids, node = [node.process.pid for node in cluster.nodes], cluster.followers()[0]
        with claims.claim(f"{count} watchers take at most 10 KiB each"):
            head = "GET /v1/feed?key=k%d HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream"
            before = pss(node.process.pid)
            with contextlib.ExitStack() as stack:
                requests = [(head % i).encode() + b"\r\n\r\n" for i in range(count)]
                connect_all(stack, node.http, requests, b"event: ready")
                each = (pss(node.process.pid) - before) / count / 1024
            print(f"  {each:.1f} KiB each")
            expect(each <= 10, f"{each:.1f} KiB each")
        alone = percent_of_core(pids, seconds)
        with contextlib.ExitStack() as stack:
            requests = [encode("BLPOP", f"queue{i % 100}", 0) for i in range(count)]
            connect_all(stack, node.resp, requests, b"")
            poll(lambda: node.metric("asterias_resp_blocked_clients") == count, 60, "all wait")
            with claims.claim(f"{count} blocked workers cost under 2 % of a core"):
                together = percent_of_core(pids, seconds)
                print(f"  three nodes: {alone:.2f} % of a core; with the workers: {together:.2f} %")
                expect(together - alone < 2, f"they cost {together - alone:.2f} %")
            with claims.claim("a job reaches its worker within twice the time of a write"):
                job, write = job_and_write_ms(cluster)
                print(f"  a job takes {job:.2f} ms, and a write {write:.2f} ms")
                expect(job <= 2 * write, f"{job / write:.1f} times a write")
