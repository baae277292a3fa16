"""Single sign-on with a real browser and a real provider."""
import argparse
import json
import os
import pathlib
import shlex
import subprocess

import pytest
from _cluster import free_ports
from _tap import equal
from _users import ROOT_PASSWORD, close
from soak.claims import Claims
from soak.nodes import new_cluster

SECRET = "a secret: with+signs"


@pytest.mark.soak("sign-on", npm="bench/soak/oidc tests/browser")
def test_sign_on(claims: Claims, chosen: argparse.Namespace) -> None:
    """Chromium signs in to the console through oidc-provider, and by password without it."""
    (port,) = free_ports(1)
    options = [f"--oidc-issuer=http://127.0.0.1:{port}", "--oidc-client-id=console"]
    options += [f"--oidc-client-secret={SECRET}", "--oidc-user-claim=email"]
    options += ["--oidc-roles=ops=admin,staff=reader"]
    with new_cluster(chosen, *options) as cluster, claims.claim("single sign-on in Chromium"):
        close(cluster)
        nodes = ["http://%s:%d/" % node.http for node in cluster.nodes]
        places = {"port": port, "nodes": nodes, "secret": SECRET, "password": ROOT_PASSWORD}
        script = pathlib.Path(__file__).resolve().parent / "oidc" / "browser.js"
        command = ["node", str(script), json.dumps(places)]
        command += shlex.split(os.environ.get("BROWSER_FLAGS", ""))
        equal(subprocess.run(command, timeout=600, check=False).returncode, 0, "its exit code")
