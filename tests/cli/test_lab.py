#!/usr/bin/python3
"""`asterias lab` as a user runs it: figures against the reference, bad input, and the pages of
--view. tests/docs_blocks.py runs the examples of the manual."""
import json
import pathlib
import re
import shutil
import subprocess
import tempfile

from _cluster import ROOT, run
from _tap import Claims, equal, expect

MANUAL = (ROOT / "docs/internals/lab-protocols.md").read_text(encoding="utf-8")

# The reference is a simulation outside this repository. T-Man's four random candidates and gossip's
# one pull in each round were chosen to fit it. These figures differ from it by more than 15 %:
APART = {
    # 1,024 steps visit about 750 members, which predicts 53.
    ("walk", "item on 0.1%: found, %", 52, 43),
    # The last member decides it, so it varies with the seed.
    ("shape", "ring: rounds until none is missing", 31, 39),
    # It is still falling from 0.5 towards that of a random graph, 0.0020.
    ("sampling", "round 20: clustering", 0.0060, 0.0040),
    ("sampling", "round 40: clustering", 0.0019, 0.0016),
}


def lab(*arguments, **options):
    told = run("lab", *arguments, "--json", **options)
    equal(told.returncode, 0, told.stdout + told.stderr)
    return json.loads(told.stdout)


def references(_):
    """each figure is within 15 % of its reference, or APART lists it as it is measured"""
    large = "swim sampling aggregate gossip tree flood walk chord kademlia grid shape".split()
    apart = set()
    for name, members in {**dict.fromkeys(large, 10_000), "hashing": 1000, "pieces": 500}.items():
        rows = lab(name, "--members", members)["tables"][0]["rows"]
        apart |= {
            (name, row["figure"], row["measured"], row["reference"])
            for row in rows
            if row["reference"] and abs(row["measured"] / row["reference"] - 1) > 0.15
        }
    equal(apart, APART)


def documented(_):
    """lab-protocols.md has the command of every experiment"""
    for row in lab()["tables"][0]["rows"]:
        expect(f"asterias lab {row['name']}" in MANUAL, f"no {row['name']}")


def spellings(_):
    """letter case, separators and units do not change a run, and another seed does"""
    plain = lab("chord", "--members", 2000, "--faults", "crash=0.3,loss")
    equal(lab("Chord", "--members", "2,000", "--faults", "CRASH=30%, drop"), plain)
    equal(lab("--members", "2k", "--faults", "kill:30%", "chord", "--faults", "loss=5%"), plain)
    expect(lab("chord", "--seed", 2)["hash"] != lab("chord")["hash"], "the seed is ignored")


def refusals(directory):
    """bad input ends with exit code 2 and names its cause"""
    commands = directory / "commands.txt"
    commands.write_text("SADD s a\n\nSDAD s b\n", encoding="utf-8")
    for *arguments, text in (
        ("kademila", "Did you mean kademlia?"),
        ("chord", "--members", "1.5", "whole number"),
        ("compare", "--members", 10_000, "from 3 to 25"),
        ("chord", "--faults", "churn", "it takes crash, cut"),
        ("chord", "--faults", "loss=30", "loss=30%"),
        ("chord", "--faults", "loss=nan", "from 0% to 90%"),
        ("cap", "--faults", "cut=0%", "a cut above 0%"),
        ("rules", "--faults", "crash", "takes no faults"),
        ("quorum", "--quorum", "3,4,1", "N,R,W"),
        ("calm", "needs a file"),
        ("calm", directory, "Is a directory"),
        ("calm", commands, "line 3: unknown command 'SDAD'"),
        ("calm", "--view", commands, "ends in .html"),
        ("2pc", "--view", directory / "none/run.html", "cannot write"),
    ):
        told = run("lab", *arguments, "--json")
        equal(told.returncode, 2, f"{arguments} {told.stderr}")
        expect(text in json.loads(told.stdout)["error"], told.stdout)


def text_stays_text(directory):
    """a line of the user's file is neither markup in the page nor a control code on the terminal"""
    line, page = "SADD s </pre><script>\x1b[2J", directory / "calm.html"
    equal(lab("calm", "-", "--view", page, input=line)["tables"][0]["rows"][0]["command"], line)
    equal(page.read_text(encoding="utf-8").count("<script>"), 1)
    expect("\\x1b[2J" in run("lab", "calm", "-", input=line).stdout, "the code is not escaped")


def pages(directory):
    """a page holds messages, faults and the verdict, loads nothing, and does not change the run"""
    page = directory / "run.html"
    seed = ["sim", "--scenario", "crash", "--seed", 1]
    for command in (["lab", "2pc", "--faults", "crash"], seed):
        told = run(*command, "--view", page)
        equal(told.returncode, 0, told.stderr)
        text = page.read_text(encoding="utf-8")
        for part in ("\nsent\t", "\nfault\t", "\tdown\t", "\nheld\t"):
            expect(part in text, f"no {part!r} for {command}")
        expect(not re.search(r"\b(src|href)=|https?:", text), "the page needs another file")
    expect(re.search(r"hash \w+", told.stdout)[0] in run(*seed, "--hash").stdout, told.stdout)


def last_step(directory, *arguments):
    """The HTML that a browser shows at the end of the run on which the page opens."""
    page = directory / "replay.html"
    lab(*arguments, "--view", page)
    return subprocess.run(
        ["chromium", "--headless", "--no-sandbox", "--disable-gpu", "--dump-dom",
         "--disable-background-networking", "--host-resolver-rules=MAP * ~NOTFOUND",
         f"--user-data-dir={directory}/profile", f"{page.as_uri()}#step=99999"],
        capture_output=True, text=True, timeout=120, check=True,
    ).stdout


def replay(directory):
    """a page opens on the run with faults, and its last step shows the members as the table does"""
    if not shutil.which("chromium"):
        print("skip no chromium: the script of the page is not run")
        return
    shown = last_step(directory, "backup", "--faults", "cut")
    expect('"broken">expected violation: lost writes' in shown, "another run is shown")
    shown = last_step(directory, "3pc", "--faults", "cut")
    for part in (">committed: 2</li>", ">aborted: 3</li>", '<li class="broken">'):
        expect(part in shown, f"no {part}")


def main():
    claims = Claims()
    with tempfile.TemporaryDirectory() as directory:
        claims.run(
            [references, documented, spellings, refusals, text_stays_text, pages, replay],
            pathlib.Path(directory),
        )
    claims.end()


if __name__ == "__main__":
    main()
