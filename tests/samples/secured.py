"""A cluster as production runs it: with TLS, a master key, and a login for the samples."""
import contextlib
import functools
import json
import os
import re
import secrets
import ssl
from pathlib import Path
from typing import Any

from _cli import asterias, told
from _cluster import Node, run
from _http import Http, basic
from _resp import Resp
from _secure import Login, SecureCluster
from _tap import SHORT_PATIENCE


class Secrets:
    """What the samples and the operator keep outside the cluster."""

    user = "samples"

    def __init__(self, folder: str) -> None:
        self.password, self.s3_key = "", ("", "")
        self.ca, self.passphrase = Path(folder, "trusted.crt"), Path(folder, "passphrase")
        self.master_keys = Path(folder, "master.keys")
        for file in self.passphrase, self.master_keys:
            file.touch(0o600)
            file.write_text(secrets.token_hex(32) + "\n")

    def trust(self, certificate: str) -> None:
        """Applies to the samples that are made afterwards."""
        with self.ca.open("a") as file:
            file.write(certificate)

    def tls(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=self.ca)

    def issue(self, node: Node) -> None:
        """Draws a password and an access key, and revokes the earlier ones."""
        words = ["add", self.user, "--rules", "+@all ~* &*"]
        if self.password:
            words = ["set", self.user, "--new-password"]
            asterias(node, "user", "key", self.user, "--revoke", self.s3_key[0])
        self.password = secrets.token_hex(16)
        asterias(node, "user", *words, stdin=self.password.encode())
        key = told(node, "user", "key", self.user)
        self.s3_key = key["token_id"], key["token"]


class Secured(SecureCluster):
    """The methods of its nodes, and the functions of _cli.py, log in with the present profile.

    `like` is the cluster whose users this one will get, by a restore or as a standby.
    """

    def __init__(self, like: "Secured | None" = None, **arguments: Any) -> None:
        super().__init__(**arguments)
        self.secrets: Secrets = like.secrets if like else Secrets(self.directory)
        for node in self.nodes:
            self.equip(node)

    def equip(self, node: Node) -> Node:
        node.prefix = ["env", f"ASTERIAS_MASTER_KEY_FILE={self.secrets.master_keys}"]
        node.login_options = ["--profile", self.operator.profile]
        vars(node).update(
            resp_client=functools.partial(self.connect, node),
            status=functools.partial(self.status, node),
        )
        return node

    def __enter__(self) -> "Secured":
        with contextlib.ExitStack() as on_failure:
            super().__enter__()
            on_failure.push(self)
            if not self.secrets.password:
                self.secrets.trust(self.operator.does("profile", "authority"))
                self.secrets.issue(self.nodes[0])
            on_failure.pop_all()
        return self

    def found(self) -> None:
        """A cluster of one node can be founded again, and then has a new CA and a new profile."""
        with contextlib.suppress(FileNotFoundError):
            os.remove(self.operator.profile)
        super().found()

    def administrator(self) -> Login:
        profile = Path(self.operator.profile).read_text()
        (password,) = re.findall("^password = (.*)", profile, re.M)
        return Login(profile[profile.index("-----BEGIN") :], "admin", password)

    def connect(self, node: Node, timeout: float = SHORT_PATIENCE) -> Resp:
        client = self.administrator().connect(node)
        client.socket.settimeout(timeout)
        return client

    def status(self, node: Node, timeout: float = 2) -> Any:
        login = self.administrator()
        client = Http(node, login.tls, authorization=basic(login.user, login.password))
        client.link.timeout = timeout
        with contextlib.suppress(OSError), contextlib.closing(client.link):
            answer = client.ask("GET", "/status")
            return json.loads(answer.body) if answer.status == 200 else None
        return None


class SecuredStandby(Secured):
    """Has one node, and shares the profile of its primary."""

    def __init__(self, primary: Secured, **arguments: Any) -> None:
        super().__init__(primary, nodes=1, **arguments)
        self.operator = primary.operator
        self.equip(self.nodes[0])

    def found(self) -> None:
        token = self.operator.does("site", "invite").strip()
        words = ("--data", self.nodes[0].data, "--shards", self.shards, "--standby", token)
        run("init", "--secure", *words, code=0)
