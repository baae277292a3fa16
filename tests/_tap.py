"""How long tests wait, waiting for a condition, and assertions that also explain themselves outside
pytest."""
import os
import time

# The seconds for which a test waits for something that must happen. Only a hang takes so long.
PATIENCE = int(os.environ.get("TEST_PATIENCE") or 120)
# For work that takes a minute even on a quiet machine, such as that of PostgreSQL.
LONG_PATIENCE = PATIENCE * 5 // 2
# For one reply, and for what must happen before a timer of a minute or so would cause it anyway.
SHORT_PATIENCE = PATIENCE // 4


class Failure(Exception):
    """A check has failed, or a wait has timed out."""


def expect(condition, text):
    if not condition:
        raise Failure(text)


def equal(found, wanted, what="value"):
    if found != wanted:
        raise Failure(f"{what}: found {shorten(found)}, wanted {shorten(wanted)}")


def shorten(value):
    text = repr(value)
    return text if len(text) <= 300 else f"{text[:280]}... ({len(text)} characters)"


def seed_or(default: int) -> int:
    """$SEED, if it is set."""
    return int(os.environ.get("SEED") or default)


def poll(condition, seconds, what, ignoring=()):
    """Calls condition() until it answers something true, and returns that. An exception of the
    types `ignoring` counts as false."""
    begun = time.monotonic()
    while True:
        used = os.times().children_user
        try:
            if found := condition():
                return found
        except ignoring:
            pass
        if (waited := time.monotonic() - begun) > seconds:
            raise Failure(f"{what}: not within {seconds} s")
        # In a long wait, a condition that starts programs must not take a core from the nodes.
        rest = min(os.times().children_user - used, 0.25) if waited > 2 else 0
        time.sleep(0.02 + rest)
