"""Writes the tables of docs/reference/limits.md from the program's table of limits:

    /usr/bin/python3 tests/_limits_page.py

The text before and after the two comments that enclose the tables stays.
"""
from _cluster import ROOT, run

LIMITS = ROOT / "docs/reference/limits.md"
BEGIN, END = "<!-- tests/_limits_page.py writes the tables. -->\n\n", "<!-- end -->\n"


def page_of_limits() -> str:
    before, rest = LIMITS.read_text().split(BEGIN)
    return f"{before}{BEGIN}{run('config', '--limits').stdout}{END}{rest.split(END)[1]}"


if __name__ == "__main__":
    LIMITS.write_text(page_of_limits())
