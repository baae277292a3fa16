"""100 agents, each in a network namespace that loses 5 % of its packets.

    unshare --net --map-root-user /usr/bin/python3 bench/soak/agents.py [CALM_SECONDS]
"""
import os
import pathlib
import re
import sys
import tempfile
import time
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests"))
from _agents import Agent, Agents, Hosts  # noqa: E402
from _cluster import ASTERIAS  # noqa: E402
from _tap import poll  # noqa: E402

COUNT = 100
missed: list[str] = []


def figure(what: str, value: float, most: float) -> None:
    load = os.getloadavg()[0]
    print(f"figure: {what}: {value:.4g} (at most {most}; load {load:.1f})", flush=True)
    if value > most:
        missed.append(what)


def seconds_until_all(agents: Agents, holds: Callable[[Agent], object]) -> float:
    began = time.monotonic()
    for agent in agents.running():
        poll(lambda one=agent: holds(one), 180, agent.name)
    return time.monotonic() - began


def own_mebibytes(agent: Agent) -> float:
    """Without the pages that all agents share, which are those of the program."""
    pages = pathlib.Path(f"/proc/{agent.process.pid}/smaps_rollup").read_text(encoding="ascii")
    return sum(map(int, re.findall(r"Private_\w+: +(\d+)", pages))) / 1024


def stay_calm(agents: Agents, seconds: int) -> None:
    before = [agent.traffic()[0] for agent in agents.all]
    time.sleep(seconds)
    sent = [agent.traffic()[0] - start for agent, start in zip(agents.all, before, strict=True)]
    figure("kB/s that the busiest idle agent sends", max(sent) / seconds / 1000, 2)
    figure("MiB of the largest idle agent", max(map(own_mebibytes, agents.all)), 12)
    figure(f"false deaths in {seconds} s", sum(a.metric("deaths_total") for a in agents.all), 0)


def time_event(agents: Agents, origin: Agent, way: str) -> float:
    """By the agents' own times, since asking 100 of them in turn is slow on a busy machine."""
    count = origin.metric("events_total") + 1
    origin.ask("event", way, "deploy", "v7")
    seconds_until_all(agents, lambda agent: agent.metric("events_total") == count)
    times = [agent.metric("last_event_milliseconds") for agent in agents.running()]
    return (max(times) - min(times)) / 1000


def time_death(agents: Agents, victim: Agent) -> float:
    victim.kill()
    return seconds_until_all(agents, lambda agent: victim.name in agent.names("state=dead"))


def time_healing(agents: Agents, hosts: Hosts) -> float:
    count = len(agents.running())
    hosts.cut(agents.running()[: count // 2])
    seconds_until_all(agents, lambda agent: len(agent.names("state!=dead")) <= count // 2)
    began = time.monotonic()
    hosts.heal()
    seconds_until_all(agents, lambda agent: len(agent.names()) == count)
    return time.monotonic() - began


def main() -> None:
    neighbours = pathlib.Path("/proc/sys/net/ipv4/neigh/default/gc_thresh3")
    print(f"The machine needs at least {2 * COUNT * COUNT} in {neighbours}.")
    hosts = Hosts()
    hosts.lose(5)
    with tempfile.TemporaryDirectory() as folder, Agents(ASTERIAS, folder, hosts) as agents:
        agents.start(COUNT, "--tag", "one=1")
        time.sleep(30)  # the news of the joining ends
        stay_calm(agents, int(sys.argv[1]) if sys.argv[1:] else 600)
        for way in ("tree", "gossip", "flood"):
            slowest = max(time_event(agents, origin, way) for origin in agents.all[:20])
            figure(f"seconds of the slowest of 20 events by {way}", slowest, 2)
        total = agents.all[0].ask("total", "one")["sum"]
        figure("error of a sum, in %", abs(total / COUNT - 1) * 100, 0.1)
        slowest = max(time_death(agents, victim) for victim in agents.all[:6])
        figure("seconds until all know of a death, slowest of 6", slowest, 10)
        figure("seconds until two halves are one again", time_healing(agents, hosts), 60)
    sys.exit(f"missed: {'; '.join(missed)}" if missed else 0)


if __name__ == "__main__":
    main()
