"""Peers that Debian lacks. micromamba installs them from conda-forge into build/, once."""
import os
import pathlib
import shutil
import subprocess
import sys

BUILD = pathlib.Path(__file__).resolve().parent.parent / "build"


def installed_prefix(name: str, packages: str, program: str) -> pathlib.Path:
    """Spaces separate the packages. The variable NAME_PREFIX may name another directory, which has
    bin/PROGRAM."""
    variable = name.upper() + "_PREFIX"
    given = os.environ.get(variable)
    prefix = pathlib.Path(given or BUILD / name).absolute()
    if (prefix / "bin" / program).exists():
        return prefix
    if given:
        raise RuntimeError(f"{variable} is {given}, which has no bin/{program}")
    if not shutil.which("micromamba"):
        raise RuntimeError(f"{name} needs micromamba, or an installation in {variable}")
    command = ["micromamba", "create", "-y", "-p", str(prefix), "--override-channels"]
    command += ["-c", "conda-forge", *packages.split()]
    subprocess.run(command, check=True, stdout=sys.stderr)
    return prefix
