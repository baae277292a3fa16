"""Celery uses one cluster as its AMQP broker and its result store.

Two nodes are killed in turn, each amid many tasks, and started again. Mostly the victim leads both
the queues and the results. The producer and one of two workers are connected to it, and know the
other AMQP ports. The results go through the third node, which is not killed: Celery 5.2 has one
address for them, and it drops a result when that connection breaks during its GET."""
import contextlib
import gc
import os
import threading
import time

import celery  # type: ignore
import kombu  # type: ignore
import pytest
from _cluster import Cluster, Node
from _tap import Failure, equal, expect, poll
from soak.nodes import order
from soak.queue_programs import PATIENCE_SECONDS, started
from soak.queues.celery_amqp import app, square

WORKER = ["/usr/bin/python3", "-B", "-m", "celery", "-A", "celery_amqp", "worker", "-c", "2"]
WORKERS = ["celery@first", "celery@second"]
COUNTDOWN_SECONDS, DOWN_SECONDS = 3, 2


class Task:
    """Every tenth has a countdown, and every tenth asks for two retries."""

    def __init__(self, number: int, connection: object) -> None:
        self.number, self.retries = number, 2 if number % 10 == 5 else 0
        countdown = None if number % 10 else COUNTDOWN_SECONDS
        self.due = time.time() + (countdown or 0)
        arguments = [number, self.retries]
        self.id = square.apply_async(arguments, countdown=countdown, connection=connection).id

    def __repr__(self) -> str:
        return f"task {self.number}"

    def is_done(self) -> bool:
        found = app.backend.get_task_meta(self.id)
        if found["status"] not in celery.states.READY_STATES:
            return False
        equal(found["status"], "SUCCESS", f"{self}, with {found['result']!r}")
        result = found["result"]
        equal((result["square"], result["retries"]), (self.number**2, self.retries), str(self))
        expect(result["time"] >= self.due, f"{self} ran before its countdown had ended")
        return True


def failover_from(cluster: Cluster, first: Node) -> str:
    nodes = cluster.nodes[first.index :] + cluster.nodes[: first.index]
    return ";".join("amqp://{}:{}".format(*node.amqp) for node in nodes)


def wait_for(tasks: list[Task]) -> None:
    def are_done() -> bool:
        tasks[:] = [task for task in tasks if not task.is_done()]
        return not tasks

    try:
        poll(are_done, PATIENCE_SECONDS, "all results")
    except Failure as failure:
        raise Failure(f"{failure}; {len(tasks)} are missing, such as {tasks[:10]}") from failure


def wait_for_workers() -> None:
    def answering() -> list[str]:
        replies = app.control.ping(timeout=2, limit=len(WORKERS))
        return sorted(name for reply in replies for name in reply)

    poll(lambda: answering() == WORKERS, PATIENCE_SECONDS, "both workers answer a ping")


def expect_remote_control() -> None:
    wait_for_workers()
    wait = {"reply": True, "timeout": 30, "destination": WORKERS}
    equal(len(app.control.add_consumer("extra", **wait)), 2, "replies to add_consumer")
    result = square.apply_async([7, 0], queue="extra").get(PATIENCE_SECONDS)
    equal(result["square"], 49, "the result from the added queue")
    equal(len(app.control.cancel_consumer("extra", **wait)), 2, "replies to cancel_consumer")
    revoked = celery.uuid()
    equal(len(app.control.revoke(revoked, **wait)), 2, "replies to revoke")
    task = square.apply_async([1, 0], task_id=revoked)
    poll(lambda: task.state == "REVOKED", PATIENCE_SECONDS, "the task is revoked")


def send_over_kill(cluster: Cluster, victim: Node, numbers: range) -> list[Task]:
    """The producer loses its connection, and goes on while the node is down."""
    # app.connection() would prefer the addresses of the environment.
    urls = failover_from(cluster, victim)
    with kombu.Connection(urls, transport_options=app.conf.broker_transport_options) as connection:
        tasks = [Task(number, connection) for number in numbers[: len(numbers) // 2]]
        victim.kill()
        restart = threading.Timer(DOWN_SECONDS, victim.start)
        restart.start()
        try:
            tasks += [Task(number, connection) for number in numbers[len(tasks) :]]
        finally:
            restart.join()
    cluster.wait_ready(60)
    return tasks


def run_turn(cluster: Cluster, victim: Node, leader: Node, numbers: range) -> None:
    """A worker stays at the node that it has moved to, so each turn has new workers."""
    with contextlib.ExitStack() as stack:
        for name, node in zip(WORKERS, (victim, cluster.nodes[0])):
            os.environ["CELERY_BROKER_URL"] = failover_from(cluster, node)
            stack.enter_context(started("celery", [*WORKER, "--hostname", name], node))
        wait_for_workers()
        for keyspace in ("default", "@queues"):
            if cluster.leader(keyspace) is not leader:
                order(cluster, "transfer", leader, keyspace=keyspace)
        begin = time.monotonic()
        wait_for(send_over_kill(cluster, victim, numbers))
        role = "the leader" if victim is leader else "a follower"
        print(f"  {role} killed: all results after {time.monotonic() - begin:.0f} s", flush=True)
        expect_remote_control()


@pytest.mark.soak("celery", packages="test queues")
@pytest.mark.cluster(amqp=True, options=["--balance", "off"])
def test_celery(cluster: Cluster, kills: int = 6, count: int = 200) -> None:
    """Celery, with one cluster as AMQP broker and result store, loses no task when nodes die."""
    os.environ["CELERY_RESULT_BACKEND"] = "redis://{}:{}".format(*cluster.nodes[0].resp)
    for turn in range(kills):
        victim, other = cluster.nodes[1 + turn % 2], cluster.nodes[2 - turn % 2]
        leader = other if turn % 3 == 2 else victim
        run_turn(cluster, victim, leader, range(turn * count, (turn + 1) * count))
    gc.collect()  # a result of Celery unsubscribes at its end, and needs the cluster for that
    print(f"figure: {kills} kills of nodes, {kills * count} tasks of Celery, none lost")
