"""examples/shop as a process, and what its customers do."""
import contextlib
import http.client
import json
import random
import subprocess
import sys
import threading
import time

from _cluster import ASTERIAS, ROOT
from _tap import LONG_PATIENCE, Failure, poll

PATIENCE = LONG_PATIENCE


@contextlib.contextmanager
def shop(*words, complaints=None):
    line = [sys.executable, ROOT / "examples/shop/shop.py", "--asterias", ASTERIAS, *words]
    with subprocess.Popen(map(str, line), stdout=subprocess.PIPE, stderr=complaints) as process:
        mails = threading.Thread(target=process.stdout.read)
        try:
            assert any(b"The shop is open" in line for line in process.stdout)
            mails.start()
            yield
        finally:
            process.terminate()
        mails.join()


def visit(proxies, path, body=None, timeout=60):
    """The answer through one of them, or None if it is not final."""
    link = http.client.HTTPConnection(*random.choice(proxies), timeout=timeout)
    with contextlib.closing(link), contextlib.suppress(OSError, http.client.HTTPException):
        link.request("PUT" if body else "GET", path, body and json.dumps(body))
        if (response := link.getresponse()).status == 200:
            return json.load(response)
    time.sleep(0.2)  # between two looks
    return None


def order(proxies, number, item, patience=PATIENCE):
    """Repeats the order, as a customer does, until it has ended."""
    path = f"/orders/{number}"
    return poll(lambda: visit(proxies, path, {"item": item}, 10), patience, f"the end of {path}")


def balanced(proxies, answers):
    """Waits until the books agree. They must then have what the customers were told."""
    last = {"agree": False}
    try:
        poll(lambda: last.update(visit(proxies, "/books") or {}) or last["agree"], PATIENCE, "")
    except Failure:
        raise Failure(f"the books do not agree: {last}") from None
    sales = [one["cents"] for one in answers if one["state"] == "shipped"]
    assert (last["sales"], last["cents"]) == (len(sales), sum(sales)), last
    return last
