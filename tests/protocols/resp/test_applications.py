#!/usr/bin/python3
"""A job queue (python3-rq), a session store and a leaderboard work on three nodes while the leader
is killed. Queue and leaderboard use the two other nodes and repeat nothing. The session store
begins at the leader, and moves on when its connection breaks."""
import collections
import concurrent.futures
import itertools
import random
import threading

import redis
import rq

import _jobs
from _cluster import Cluster
from _tap import Claims, equal, expect, poll

STEPS = 20  # of each application, at least: before the kill, and again after it
HOUR = 3600


class Steps:
    """Numbers from 0, until STEPS after the kill."""

    def __init__(self, killed):
        self.killed, self.done = killed, 0

    def __iter__(self):
        left = STEPS
        while left:
            left -= self.killed.is_set()
            yield self.done
            self.done += 1


def connect(node):
    return redis.Redis(*node.resp, socket_timeout=60)


def job_queue(steps, _, survivors):
    """two rq workers run each job once, and keep its result or its exception"""
    client = connect(survivors[0])
    queue, jobs = rq.Queue(connection=client), []
    with _jobs.worker(survivors[0]) as one, _jobs.worker(survivors[1]) as other:
        poll(lambda: rq.Worker.count(client) == 2, 60, "the workers register")
        for step in steps:
            jobs.append(queue.enqueue(_jobs.divide, 10**6, step))
            poll(lambda: queue.count < 5, 60, "the workers take jobs")
        poll(lambda: queue.finished_job_registry.count == len(jobs) - 1, 60, "all jobs end")
        poll(lambda: queue.failed_job_registry.get_job_ids() == [jobs[0].id], 60, "one job fails")
        equal((one.poll(), other.poll()), (None, None), "exit codes of the workers")
    equal([job.return_value() for job in jobs[1:]], [10**6 // n for n in range(1, len(jobs))])
    equal(client.hgetall("runs"), {b"%d" % n: b"1" for n in range(len(jobs))}, "runs")
    jobs[0].refresh()
    expect("ZeroDivisionError" in jobs[0].exc_info, "the exception of the first job is lost")
    queue.enqueue(_jobs.divide, 1, 1)
    equal((queue.empty(), queue.count), (1, 0), "the script that empties a queue")


def session_store(steps, leader, survivors):
    """a session store moves to another node, and keeps every session, deadline and logout"""
    client, sessions, draw = connect(leader), {}, random.Random(1)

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
        equal(found, sessions[name], name)
    reader = connect(survivors[1]).pipeline(transaction=False)
    for name in sessions:
        reader.hgetall(name).ttl(name)
    *found, listed = reader.smembers("sessions").execute()
    equal(found[::2], list(sessions.values()), "sessions")
    equal([0 < ttl <= HOUR for ttl in found[1::2]], list(map(bool, found[::2])), "deadlines")
    equal(listed, {name for name in sessions if sessions[name]}, "the set of sessions")


def leaderboard(steps, _, survivors):
    """a leaderboard counts each point once, and every rank is right"""
    clients, draw = itertools.cycle(map(connect, survivors)), random.Random(2)
    scores = collections.Counter({b"player:%d" % n: n for n in range(300)})
    next(clients).zadd("board", scores)
    for _ in steps:
        player, points = b"player:%d" % draw.randrange(400), draw.randint(1, 100)
        scores[player] += points
        ranking = sorted(scores.items(), key=lambda pair: pair[::-1], reverse=True)
        equal(next(clients).zincrby("board", points, player), scores[player], "score")
        equal(ranking[next(clients).zrevrank("board", player)][0], player, "player of that rank")
        equal(next(clients).zrevrange("board", 0, 9, withscores=True), ranking[:10], "top ten")
    equal(next(clients).zrevrange("board", 0, -1, withscores=True), ranking, "the board")


def main():
    claims, killed = Claims(), threading.Event()
    with Cluster() as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        leader, survivors = cluster.leader(), cluster.followers()
        steps = {app: Steps(killed) for app in (job_queue, session_store, leaderboard)}
        runs = {app: pool.submit(app, steps[app], leader, survivors) for app in steps}
        try:
            poll(lambda: all(steps[a].done >= STEPS or runs[a].done() for a in runs), 120, "start")
            leader.kill()
        finally:
            killed.set()
        for app, running in runs.items():
            with claims.claim(app.__doc__):
                running.result()
    claims.end()


if __name__ == "__main__":
    main()
