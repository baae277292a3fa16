"""Runs the programs that a check consists of, in the root of the repository."""
import os
import pathlib
import subprocess

from _cluster import ROOT


def output_of(*words: object, copy: pathlib.Path | str = os.devnull, **variables: object) -> str:
    """Runs a program that has to succeed, with more variables in its environment. Its output is
    shown as it comes, written to the file `copy`, and returned."""
    command, lines = list(map(str, words)), []
    environment = os.environ | {name: str(value) for name, value in variables.items()}
    with open(copy, "w", buffering=1) as file, subprocess.Popen(
        command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True, errors="replace"
    ) as process:
        for line in process.stdout or ():
            print(line, end="", flush=True)
            file.write(line)
            lines.append(line)
    assert process.returncode == 0, f"{' '.join(command)}: exit code {process.returncode}"
    return "".join(lines)


def run_into(file: pathlib.Path, *words: object) -> tuple[int, str]:
    """Runs a program with all its output in the file. Returns the exit code and that output."""
    with file.open("w") as log:
        done = subprocess.run(list(map(str, words)), cwd=ROOT, stdout=log, stderr=log, check=False)
    return done.returncode, file.read_text(errors="replace")


def last_line(output: str) -> str:
    return output.rstrip().rpartition("\n")[2]
