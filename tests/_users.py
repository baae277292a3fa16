"""Stored users, for tests: they are made through the command line, and log in at both ports."""
import json
import os

from _cluster import run
from _http import Http, basic

ROOT_PASSWORD = "root's own secret"


def operate(node, *words, stdin="", user="root", password=ROOT_PASSWORD):
    """Runs a command of operators as that user: its CompletedProcess."""
    login = ("--user", user, "--node-address", "%s:%d" % node.http)
    return run(*words, *login, input=stdin, env=os.environ | {"ASTERIAS_PASSWORD": password})


def order(node, *words, **more):
    """The JSON of a command that has to succeed."""
    done = operate(node, *words, "--json", **more)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def password_of(name):
    return ROOT_PASSWORD if name == "root" else f"{name}-secret"


def add_user(node, name, *options):
    return order(node, "user", "add", name, *options, stdin=password_of(name))


def close(cluster):
    """Stores the administrator root, and turns `default` off."""
    add_user(cluster.nodes[0], "root", "--role", "admin")
    order(cluster.nodes[0], "user", "set", "default", "--no-login")


def logged_in(node, name):
    client = node.resp_client()
    assert client.call("AUTH", name, password_of(name)) == "OK"
    return client


def http_as(node, name):
    return Http(node, authorization=basic(name, password_of(name))) if name else Http(node)
