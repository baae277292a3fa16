"""A job queue (python3-rq), a session store and a leaderboard stay exact when the leader is killed.

Queue and leaderboard use the two other nodes, and repeat no command. The session store begins at
the leader, and changes to another node when its connection breaks.
"""
import collections
import itertools
import random
import threading

import _jobs
import pytest
import redis
import rq
from _tap import PATIENCE, poll, seed_or

STEPS = 20  # the least number of steps before the kill, and again after it
HOUR = 3600


@pytest.fixture
def steps(cluster):
    """Counts from 0. Another thread kills the leader while the application runs one step."""
    killer = threading.Thread(target=cluster.leader().kill)

    def count():
        numbers = itertools.count()
        yield from itertools.islice(numbers, STEPS)
        killer.start()
        while killer.is_alive():
            yield next(numbers)
        yield from itertools.islice(numbers, STEPS)

    return count()


def connect(node):
    return redis.Redis(*node.resp, socket_timeout=PATIENCE)


def test_two_rq_workers_run_each_job_once_and_keep_its_result_or_exception(cluster, steps):
    survivors = cluster.followers()
    client = connect(survivors[0])
    queue, jobs = rq.Queue(connection=client), []
    with _jobs.worker(survivors[0]) as one, _jobs.worker(survivors[1]) as other:
        poll(lambda: rq.Worker.count(client) == 2, PATIENCE, "the workers register")
        for step in steps:
            jobs.append(queue.enqueue(_jobs.divide, 10**6, step))
            poll(lambda: queue.count < 5, PATIENCE, "the workers take jobs")
        poll(lambda: queue.finished_job_registry.count == len(jobs) - 1, PATIENCE, "all jobs end")
        poll(
            lambda: queue.failed_job_registry.get_job_ids() == [jobs[0].id],
            PATIENCE,
            "one job fails",
        )
        assert (one.poll(), other.poll()) == (None, None)
    assert [job.return_value() for job in jobs[1:]] == [10**6 // n for n in range(1, len(jobs))]
    assert client.hgetall("runs") == {b"%d" % n: b"1" for n in range(len(jobs))}
    jobs[0].refresh()
    assert "ZeroDivisionError" in jobs[0].exc_info
    queue.enqueue(_jobs.divide, 1, 1)
    assert (queue.empty(), queue.count) == (1, 0)  # empty() runs a script


def test_a_session_store_keeps_every_session_deadline_and_logout(cluster, steps):
    client, survivors = connect(cluster.leader()), cluster.followers()
    sessions, draw = {}, random.Random(seed_or(1))

    def store(name, fields):
        if fields:
            change = client.pipeline().hset(name, mapping=fields).expire(name, HOUR)
            change.sadd("sessions", name).execute()
        else:
            client.pipeline().delete(name).srem("sessions", name).execute()
        return client.hgetall(name)

    for step in steps:
        name = b"session:%d" % draw.randrange(step // 4 + 1)
        fields = {b"page": b"/%d" % step, b"item:%d" % step: b"1"} if step % 7 else {}
        sessions[name] = fields and sessions.get(name, {}) | fields
        try:
            found = store(name, fields)
        except redis.ConnectionError:
            client = connect(survivors[0])
            found = store(name, fields)
        assert found == sessions[name]
    reader = connect(survivors[1])
    for name, fields in sessions.items():
        assert (reader.hgetall(name), 0 < reader.ttl(name) <= HOUR) == (fields, bool(fields))
    assert reader.smembers("sessions") == {name for name in sessions if sessions[name]}


def test_a_leaderboard_counts_each_point_once_and_ranks_correctly(cluster, steps):
    clients, draw = itertools.cycle(map(connect, cluster.followers())), random.Random(seed_or(2))
    scores = collections.Counter({b"player:%d" % n: n for n in range(300)})
    next(clients).zadd("board", scores)
    for _ in steps:
        player, points = b"player:%d" % draw.randrange(400), draw.randint(1, 100)
        scores[player] += points
        ranking = sorted(scores.items(), key=lambda pair: pair[::-1], reverse=True)
        assert next(clients).zincrby("board", points, player) == scores[player]
        assert ranking[next(clients).zrevrank("board", player)][0] == player
        assert next(clients).zrevrange("board", 0, 9, withscores=True) == ranking[:10]
    assert next(clients).zrevrange("board", 0, -1, withscores=True) == ranking
