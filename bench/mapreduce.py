#!/usr/bin/python3
"""Counts words with `asterias mapreduce`, and with the same two programs around GNU sort.

    mapreduce.py [--mib 1024] [--words 100000] [--even] [--program PATH]

The words of the text follow Zipf's law, as in a language, or with --even are equally likely. Both
sorts get 256 MiB and all cores. The exit code is 1 if the counts differ, if the runner is slower,
or if it takes more than 512 MiB.
"""
import argparse
import itertools
import os
import random
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[1]
MIB = 2**20
MAPPER = "tr -s ' ' '\\n'"
REDUCER = "uniq -c"


class Cost(NamedTuple):
    seconds: float
    cpu_seconds: float
    peak_mib: float  # of the largest process


def write_text(path: Path, mib: int, words: int, is_even: bool) -> None:
    """A block of 32 MiB is repeated, because drawing all words would take minutes."""
    chance = random.Random(1)
    letters = "abcdefghijklmnopqrstuvwxyz"
    vocabulary = [
        "".join(chance.choices(letters, k=chance.randint(2, 4) + len(str(rank))))
        for rank in range(words)
    ]
    weights = None if is_even else list(itertools.accumulate(1 / (n + 1) for n in range(words)))
    block = bytearray()
    while len(block) < min(mib, 32) * MIB:
        drawn = chance.choices(vocabulary, cum_weights=weights, k=12_000)
        block += "".join(" ".join(drawn[n : n + 12]) + "\n" for n in range(0, 12_000, 12)).encode()
    with path.open("wb") as text:
        while text.tell() < mib * MIB:
            text.write(block)


def measure(words: list[str], folder: Path) -> Cost:
    """GNU time forks the command, so the memory of this script does not count for it."""
    began = time.monotonic()
    timed = ["/usr/bin/time", "-f", "%U %S %M", "-o", "cost", *words]
    subprocess.run(timed, cwd=folder, env=os.environ | {"LC_ALL": "C"}, check=True)
    user, system, peak_kib = map(float, (folder / "cost").read_text().split())
    return Cost(time.monotonic() - began, user + system, peak_kib / 1024)


def commands_of(program: Path) -> dict[str, list[str]]:
    job = ["--input", "text", "--mapper", MAPPER, "--reducer", REDUCER, "--output", "ours"]
    job += ["--split-size", "4MiB", "--temporary", ".", "--quiet"]
    return {
        "asterias mapreduce": [str(program.resolve()), "mapreduce", *job],
        "sort": ["sh", "-c", f"{MAPPER} < text | sort -S 256M -T . | {REDUCER} > theirs"],
    }


def has_equal_counts(folder: Path) -> bool:
    parts = [part.read_bytes().splitlines() for part in folder.glob("ours/part-*")]
    return sorted(itertools.chain(*parts)) == sorted((folder / "theirs").read_bytes().splitlines())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=int, default=1024)
    parser.add_argument("--words", type=int, default=100_000)
    parser.add_argument("--even", action="store_true")
    parser.add_argument("--program", type=Path, default=ROOT / "build/release/asterias")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=ROOT / "build") as name:
        folder = Path(name)
        write_text(folder / "text", given.mib, given.words, given.even)
        costs = []
        for title, words in commands_of(given.program).items():
            costs.append(cost := measure(words, folder))
            figures = f"{cost.seconds:.1f} s, {cost.cpu_seconds:.1f} s of CPU"
            print(f"{title}: {figures}, {cost.peak_mib:.0f} MiB", flush=True)
        is_equal = has_equal_counts(folder)
    print(f"the counts are {'equal' if is_equal else 'DIFFERENT'}")
    ours, theirs = costs
    return 0 if is_equal and ours.seconds < theirs.seconds and ours.peak_mib <= 512 else 1


if __name__ == "__main__":
    sys.exit(main())
