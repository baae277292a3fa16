"""The figures of the checks with agents."""
import os
import pathlib
import re

from _agents import Agent
from _tap import expect
from soak.claims import Claims


def figure(claims: Claims, what: str, value: float, most: float) -> None:
    with claims.claim(f"{what}: {value:.4g} (at most {most}; load {os.getloadavg()[0]:.1f})"):
        expect(value <= most, "missed")


def own_mebibytes(agent: Agent) -> float:
    """Without the pages that all agents share, which are those of the program."""
    pages = pathlib.Path(f"/proc/{agent.process.pid}/smaps_rollup").read_text(encoding="ascii")
    return sum(map(int, re.findall(r"Private_\w+: +(\d+)", pages))) / 1024
