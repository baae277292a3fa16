"""The phases of a move of partitions, as they show from outside."""
import json
import time

from _http import Http
from _tap import PATIENCE, expect, poll

MOVED = "asterias_keyspace_moved_bytes_total"
BEGUN = " move into "  # in the log
PHASES = ["ordered", "founded", "copying", "retiring", "handed over", "released"]


def layout(http):
    """The generation of the catalogue and the partitions of `default`, or None without a leader."""
    answer = http.ask("GET", "/v1/keyspace")
    if answer.status != 200:
        return None
    listed = json.loads(answer.body)
    return listed["generation"], listed["keyspaces"][0]


def has_partitions(node, wanted):
    found = layout(Http(node))
    return found and found[1]["settled"] and len(found[1]["holders"]) == wanted


def phases_at(mover):
    """Yields None, and then the phase of the next move at each look, or None before its order.

    The steps to "retiring" and to "released" show only as a new generation of the catalogue.
    """
    http = Http(mover)
    _, before = poll(lambda: layout(http), PATIENCE, "a leader of the catalogue")
    begun, moved = mover.log().count(BEGUN), mover.metric(MOVED)
    phase, last = None, 0
    end = time.monotonic() + PATIENCE
    while True:
        yield phase
        expect(time.monotonic() < end, f"the move stays in the phase '{phase}'")
        if phase in ("ordered", "founded") and mover.metric(MOVED) > moved:
            phase, last = "copying", 0
            yield phase
        if not (found := layout(http)):
            continue
        generation, keyspace = found
        has_stepped, last = 0 < last < generation, generation
        if keyspace["holders"] != before["holders"]:
            is_later = phase == "released" or (phase == "handed over" and has_stepped)
            is_later |= phase == "handed over" and keyspace["settled"]
            phase = "released" if is_later else "handed over"
        elif phase == "copying" and has_stepped:
            phase = "retiring"
        elif phase in (None, "ordered") and not keyspace["settled"]:
            phase = "founded" if mover.log().count(BEGUN) > begun else "ordered"


def order_and_kill(mover, partitions, aim):
    """Orders another number of partitions, and kills `mover` as soon as it shows the phase `aim`.

    Returns the phase that it showed last, which is a later one if `aim` was too short to be seen.
    """
    looks = phases_at(mover)
    next(looks)
    order = f"/v1/keyspace?op=set&name=default&partitions={partitions}"
    operator = Http(mover, asterias_command="1")
    operator.send("POST", order)  # it answers when the moves have ended
    phase = next(phase for phase in looks if phase in PHASES[PHASES.index(aim) :])
    mover.kill()
    operator.link.close()
    return phase
