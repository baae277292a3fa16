"""Workers of python3-rq, and the jobs that they import."""
import os

import rq
from _background import Child


def divide(dividend, divisor):
    rq.get_current_job().connection.hincrby("runs", divisor)
    return dividend // divisor


def worker(node):
    """The process of `rq worker`, connected to this node."""
    command = ["/usr/bin/python3", "-B", "-m", "rq.cli", "worker"]
    command += ["--url", "redis://{}:{}".format(*node.resp)]
    with open(node.data + ".worker.log", "ab") as log:
        return Child(command, stdout=log, stderr=log, cwd=os.path.dirname(__file__))
