#!/usr/bin/python3
"""usage: ./dev compat minio-js=CHECKOUT

Runs the functional tests of minio-js. CHECKOUT is minio/minio-js at the tag 8.0.7, after `npm ci`.
"""
from _libraries import Suite

MOCHA = "node_modules/.bin/mocha"
EXPLAINED = ["Select Object content API Test*"]

if __name__ == "__main__":
    suite = Suite("minio-js", __doc__, MOCHA)
    # The checkout's own configuration would add the unit tests, which name other hosts.
    options = ["--no-config", "--exit", "--require", "./babel-register.js", "--reporter", "xunit"]
    options += ["--reporter-option", f"output={suite.report}"]
    suite.run_as_in_mint(MOCHA, *options, "tests/functional/functional-tests.js", tls=False)
    suite.conclude(suite.reported(), EXPLAINED)
