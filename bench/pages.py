"""Writes the figures of one run into docs/performance.md and the README (`run.py --write`).

In the page, `<!-- rows NAME... -->` begins the table of these groups of rows, `<!-- machine -->`
the description of the run, and `<!-- end -->` ends either. Every table is replaced, so that the
page never mixes two runs. A row of the README's figures is replaced by the row of the same name.
The chart has the rows that aims.py names, under the headings of the page.
"""
import os
import pathlib
import platform
import re
import subprocess

import chart
from aims import mark_of
from table import HEAD, machine, two_digits

Rows = list[list[str]]

BLOCK = re.compile(r"^<!-- (machine|rows [\w -]+) -->\n.*?^<!-- end -->$", re.M | re.S)
FIGURES = re.compile(r"(?<=^## Figures\n).*?(?=^## )", re.M | re.S)
FIGURE = re.compile(rf"^\| (?!{HEAD[0]} )(.+?) \|.*$", re.M)


def groups_in(text: str) -> list[str]:
    return [group for block in BLOCK.findall(text) for group in block.split()[1:]]


def groups_of(root: pathlib.Path) -> list[str]:
    """The groups of rows that the page shows."""
    return groups_in((root / "docs/performance.md").read_text(encoding="utf-8"))


def describe_run(root: pathlib.Path, directory: str, flags: str) -> str:
    def output(*command: str) -> str:
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()

    commit = output("git", "-C", str(root), "describe", "--always", "--dirty", "--exclude=*")
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    system = platform.freedesktop_os_release()["PRETTY_NAME"]
    file_system = output("df", "--output=fstype", directory).rpartition("\n")[2]
    return (
        f"**Machine:** {machine()}; {memory:.0f} GiB, {system}, {file_system}.\n"
        f"**Run:** commit `{commit}`, `{flags}`; a figure is the median of these runs."
    )


def line_of(cells: list[str]) -> str:
    return "| " + " | ".join(cell.strip() for cell in cells) + " |"


def rounded(row: list[str]) -> list[str]:
    number = re.compile(r"\d+(?:,\d{3})*(?:\.\d+)?")
    return [row[0], *(number.sub(lambda found: two_digits(found[0]), cell) for cell in row[1:])]


def with_aim(group: str, row: list[str]) -> list[str]:
    mark = mark_of(group, row[0])
    if not mark or mark.aim is None:
        return [*rounded(row), ""]
    ratio = mark.aim if row[3] == "-" else float(row[3])
    is_missed = ratio > mark.aim if mark.is_cost else ratio < mark.aim
    return [*rounded(row), mark.aim_text() + (", missed" if is_missed else "")]


def bars_of(page: str, groups: dict[str, Rows]) -> dict[str, list[chart.Bar]]:
    bars: dict[str, list[chart.Bar]] = {}
    for section in page.split("\n## "):
        for group in groups_in(section):
            for what, _, _, ratio in groups.get(group, []):
                if (mark := mark_of(group, what)) and ratio != "-" and float(ratio) > 0:
                    aim = mark.aim and mark.gain(mark.aim)
                    bar = chart.Bar(mark.label, mark.gain(float(ratio)), aim)
                    bars.setdefault(section.partition("\n")[0], []).append(bar)
    return bars


def write_pages(root: pathlib.Path, run: str, groups: dict[str, Rows]) -> None:
    def block(found: re.Match[str]) -> str:
        names, head = found[1].split()[1:], [*HEAD, "aim"]
        rows = [with_aim(group, row) for group in names for row in groups.get(group, [])]
        lines = [line_of(head), "|" + "---|" * len(head), *map(line_of, rows)]
        table = "\n".join(lines) if rows else "This run did not measure these rows."
        return f"<!-- {found[1]} -->\n{run if found[1] == 'machine' else table}\n<!-- end -->"

    by_name = {row[0]: rounded(row) for rows in groups.values() for row in rows}

    def figure(found: re.Match[str]) -> str:
        return line_of(by_name.get(found[1], [found[1], "not measured", "-", "-"]))

    page, readme = root / "docs/performance.md", root / "README.md"
    page.write_text(BLOCK.sub(block, page.read_text(encoding="utf-8")), encoding="utf-8")
    drawn = chart.draw(bars_of(page.read_text(encoding="utf-8"), groups))
    (root / "docs/images/performance.svg").write_text(drawn, encoding="utf-8")
    text = FIGURES.sub(lambda part: FIGURE.sub(figure, part[0]), readme.read_text(encoding="utf-8"))
    readme.write_text(text, encoding="utf-8")
