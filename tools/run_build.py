#!/usr/bin/python3
"""Runs Ninja with as many jobs as fit into memory, and shows the progress and the time left."""
import argparse
import contextlib
import os
import pathlib
import re
import subprocess
import sys
import time
from typing import TextIO

ROOT = pathlib.Path(__file__).resolve().parent.parent
JOB_BYTES = 1 << 30  # the largest unit needs a little less
MARK = "step> "  # begins the line that Ninja prints for each step
# A step's cost is counted in bytes of hot source. Starting the compiler costs as much as these.
UNIT_COST, PRECOMPILED_COST, OTHER_COST = 4_000, 20_000, 200
LEVEL_COST = {"hot": 1.0, "warm": 0.8, "cold": 0.4, "test": 0.3}


def free_memory(root: pathlib.Path = pathlib.Path("/")) -> int:
    """The bytes that the machine has available, or the container's limit if that is lower."""
    available = re.findall(r"^MemAvailable: +(\d+) kB", (root / "proc/meminfo").read_text(), re.M)
    limits = [int(available[0]) * 1024]
    groups = re.findall(r"^0::/(.*)", (root / "proc/self/cgroup").read_text(), re.M)
    own = pathlib.PurePath(*groups)
    files = [group / "memory.max" for group in (own, *own.parents)]
    for file in [*files, pathlib.PurePath("memory/memory.limit_in_bytes")]:
        with contextlib.suppress(OSError, ValueError):  # no such file, or "max"
            limits.append(int((root / "sys/fs/cgroup" / file).read_text()))
    return min(limits)


def jobs_for(cores: int, memory: int) -> int:
    return max(1, min(cores, memory // JOB_BYTES))


def compiler_jobs() -> int:
    """$JOBS, or one job for each core as far as the memory allows."""
    if os.environ.get("JOBS"):
        return int(os.environ["JOBS"])
    cores, memory = len(os.sched_getaffinity(0)), free_memory()
    jobs = jobs_for(cores, memory)
    if jobs < cores:
        print(f"build: using {jobs} of {cores} cores, because only {memory >> 20} MiB are free")
    return jobs


def cost_of(build: pathlib.Path, step: str) -> float:
    if step.startswith("Precompiling"):
        return PRECOMPILED_COST
    unit = re.search(r"batches/\w+\.(\w+)\.cc", step)
    if not unit:
        return UNIT_COST if step.startswith("Building") else OTHER_COST
    names = re.findall(r'"(.+)"', (build / unit[0]).read_text())
    paths = [path for name in names for path in (ROOT / "src" / name, ROOT / name)]
    size = sum(path.stat().st_size for path in paths if path.exists())
    return UNIT_COST + LEVEL_COST[unit[1]] * size


def progress_line(done: float, total: float, seconds: float) -> str:
    text = f"build: {int(100 * done / total)} %"
    if done < total / 50 or seconds < 20:  # too early for an estimate
        return text
    minutes = round(seconds * (total - done) / done / 60)
    return text + (f", about {minutes} min left" if minutes else ", less than a minute left")


def run_ninja(build: pathlib.Path, targets: list[str], nice: int, out: TextIO) -> int:
    """Returns Ninja's exit code, which is 1 for a failure and larger after a signal."""
    ninja = ["setpriv", "--pdeathsig=TERM", "nice", f"-n{nice}", "ninja", "-C", str(build)]
    environment = dict(os.environ, NINJA_STATUS=MARK)
    configured = subprocess.run([*ninja, "build.ninja"], capture_output=True, text=True)
    if configured.returncode:
        print(configured.stdout, configured.stderr, sep="", end="", file=out)
        return configured.returncode
    # Under its own name, the manifest always counts as outdated, and a dry run stops there.
    (build / "plan.ninja").write_text("include build.ninja\n")
    plan = [*ninja, "-n", "-f", "plan.ninja", *targets]
    planned = subprocess.run(plan, env=environment, capture_output=True, text=True).stdout
    costs = {step: cost_of(build, step) for step in re.findall(f"^{MARK}(.*)", planned, re.M)}
    total, done, shown, begin = sum(costs.values()), 0.0, 0, time.monotonic()
    clear = "\r\033[K" if out.isatty() else ""
    command = [*ninja, f"-j{compiler_jobs()}", *targets]
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors="replace") as process:
        for line in process.stdout or ():
            if not line.startswith(MARK):
                if not line.startswith(("ninja: Entering", "ninja: no work")):
                    print(clear + line, end="", file=out, flush=True)
            elif cost := costs.pop(line.removeprefix(MARK).rstrip(), 0):
                done += cost
                text = progress_line(done, total, time.monotonic() - begin)
                if clear:
                    print(clear + text, end="", file=out, flush=True)
                elif int(20 * done / total) > shown:
                    shown = int(20 * done / total)
                    print(text, file=out, flush=True)
    print(clear, end="", file=out, flush=True)
    return process.returncode


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("targets", nargs="*")
    parser.add_argument("--background", type=pathlib.Path, metavar="LOG",
                        help="write to LOG, and report only a failure, also to the early program")
    arguments = parser.parse_args()
    if not arguments.background:
        return run_ninja(arguments.build, arguments.targets, 10, sys.stdout)
    mark = arguments.build / "early/failed"  # src/app/early looks for this file
    mark.unlink(missing_ok=True)
    with arguments.background.open("w") as log:
        code = run_ninja(arguments.build, arguments.targets, 19, log)
    if code == 1:
        mark.touch()
        print(f"dev: the build in the background has failed, so commands such as backup are "
              f"missing. The error is in {arguments.background}", file=sys.stderr)
    return code


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        sys.exit(main())
    sys.exit(130)
