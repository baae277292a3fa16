"""What the commands for the suites of minio-js, minio-py, s3fs and py-consul share."""
import fnmatch
import os
import pathlib
import subprocess
import sys
from xml.etree import ElementTree

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent), str(HERE.parent.parent / "bench")]

import _sandbox
from _cluster import ROOT
from _s3 import ISOLATION
from _table import record
from conda import installed_prefix
from soak import stores

PACKAGES = "python=3.12 pytest pytest-asyncio requests aiobotocore fsspec argon2-cffi pycryptodome"
USAGE = """
The tests run against three nodes of $ASTERIAS, in a network namespace that has only loopback.
micromamba installs the Python modules from conda-forge. The output goes to build/compat. The exit
code is 1 if a test fails that EXPLAINED does not name. The figures go to docs/compatibility.md.
"""


class Suite:
    def __init__(self, name, usage, needed_file):
        """Returns only in the namespace."""
        self.name, self.folder = name, ROOT / "build/compat" / name
        self.checkout = pathlib.Path(sys.argv[-1].partition("=")[2]).resolve()
        if len(sys.argv) != 2 or not (self.checkout / needed_file).exists():
            sys.exit(f"{usage}{USAGE}The checkout must have {needed_file}.")
        self.python = installed_prefix("libraries", PACKAGES, "python") / "bin/python"
        try:
            _sandbox.enter()
        except _sandbox.Unavailable as error:
            sys.exit(f"the tests need a network namespace: {error}")
        self.folder.mkdir(parents=True, exist_ok=True)
        self.report = self.folder / "report.xml"
        self.report.unlink(missing_ok=True)

    def run(self, *command, **variables):
        """Returns the output. The process inherits no proxy and no credentials."""
        variables |= ISOLATION | {"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1"}
        variables["HOME"] = str(self.folder)
        variables["PYTHONPATH"] = f"{self.checkout}:{HERE}:{self.folder}"
        with (self.folder / "output.log").open("w") as log:
            subprocess.run(command, cwd=self.checkout, env=variables, stdout=log, stderr=log)
        return (self.folder / "output.log").read_text()

    def run_as_in_mint(self, *command, tls):
        """MinIO's suites take their server from these variables, and a public one without them."""
        with stores.asterias("--s3-names", "minio") as (cluster, store):
            return self.run(
                *command,
                SERVER_ENDPOINT="{}:{}".format(*store.s3),
                ACCESS_KEY=store.key[0],
                SECRET_KEY=store.key[1],
                ENABLE_HTTPS=str(int(tls)),
                SSL_CERT_FILE=f"{cluster.directory}/ca.crt",
                MINT_MODE="full",
            )

    def run_pytest(self, plugin, left_out, *arguments, **variables):
        options = ["-p", plugin, "-p", "no:cacheprovider", "--tb=short", "-o", "addopts="]
        options += ["-k", f"not ({' or '.join(left_out)})", f"--junitxml={self.report}"]
        self.run(self.python, "-m", "pytest", *options, *arguments, **variables)

    def reported(self):
        """The name of each test that has run, and whether it has passed."""
        return [
            (
                f"{test.get('classname')} {test.get('name')}",
                test.find("failure") is None and test.find("error") is None,
            )
            for test in ElementTree.parse(self.report).iter("testcase")
            if test.find("skipped") is None
        ]

    def conclude(self, results, explained):
        """`explained` has patterns for the ends of the names of tests that fail."""
        failed = [name for name, has_passed in results if not has_passed]
        passed = len(results) - len(failed)
        print(f"{self.name}: {passed} of {len(results)} passed; see {self.folder}")
        others = [n for n in failed if not any(fnmatch.fnmatch(n, "*" + p) for p in explained)]
        if others or not passed:
            sys.exit("\n".join(["these failures are not explained:", *others]))
        record(ROOT / "docs/compatibility.md", self.name, passed, len(results))
