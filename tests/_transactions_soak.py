#!/usr/bin/python3
"""The long form of tests/cluster/test_serializable.py (./dev soak transactions).

It goes on for $SECONDS_LEAST, and aims a kill at each phase of a move. $SEED draws the rest.
"""
import itertools
import os
import random
import time

from _cluster import Cluster
from _moves import PHASES
from _transactions import OPTIONS, Trial

SEED = int(os.environ.get("SEED") or random.SystemRandom().randrange(1 << 32))


def main():
    print(f"SEED={SEED}", flush=True)
    end = time.monotonic() + int(os.environ.get("SECONDS_LEAST", 120))
    with Cluster(keyspaces=["bank"], options=OPTIONS) as cluster:
        trial = Trial(cluster, SEED)
        others = [trial.stop_a_node, trial.back_up, trial.kill_a_node]
        between = itertools.chain(others, [trial.add_a_node], itertools.cycle(others))
        with trial.clients.running():
            for number, phase in enumerate(itertools.cycle(PHASES)):
                if number >= len(PHASES) and time.monotonic() > end:
                    break
                trial.kill_the_mover(phase)
                next(between)()
        trial.judge()
    fates = trial.clients.history.fates
    counts = ", ".join(f"{count} {what}" for what, count in sorted(trial.counts.items()))
    print(f"figure: {fates['ok']} answered, {fates['unknown']} unknown; {counts}")


if __name__ == "__main__":
    main()
