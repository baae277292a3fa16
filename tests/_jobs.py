"""Workers of python3-rq, and the jobs that they import."""
import contextlib
import os
import subprocess

import rq


def divide(dividend, divisor):
    rq.get_current_job().connection.hincrby("runs", divisor)
    return dividend // divisor


@contextlib.contextmanager
def worker(node):
    """The process of `rq worker`, connected to this node."""
    command = ["/usr/bin/python3", "-B", "-m", "rq.cli", "worker"]
    command += ["--url", "redis://{}:{}".format(*node.resp)]
    with open(node.data + ".worker.log", "ab") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log, cwd=os.path.dirname(__file__))
    try:
        yield process
    finally:
        process.kill()
        process.wait()
