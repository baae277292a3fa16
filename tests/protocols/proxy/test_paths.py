"""A service receives a path as it came, unless it could then take it for another route's path."""
import itertools
import posixpath
import re
import urllib.parse

from _locks import surely


def received(site, target):
    """The target that reaches the service, or the status of the refusal."""
    answer = site.ask(target=target)
    return site.backends[0].seen[-1].target if answer.status == 200 else answer.status


def test_a_path_arrives_as_it_came(site):
    site.add()
    site.route("-api", path="/api")
    site.route("-files", path="/files", strip_path=True)
    for target in ("/fit/https://a.test/b", "/b/logs//x?a//b", "/b/a%7eb", "/api/a/../b", "/%61pi"):
        assert received(site, target) == target
    assert received(site, "//%66iles/a%7Eb/.//c") == "/a%7Eb/.//c"
    assert received(site, "/other/../api/x") == received(site, "//api/x") == "/api/x"
    assert received(site, "/files/../files/x") == "/x"


def test_spellings_of_a_path_have_their_own_cache_entries_and_share_a_limit(site):
    site.add().act = lambda one: one.answer(200, one.path.encode(), Cache_Control="max-age=60")
    site.route(cache="60s", cache_default="60s", limit={"by": "path", "calls": 2, "per": "1h"})
    assert [site.ask(target=one).body for one in ("/a/b", "/a//b")] == [b"/a/b", b"/a//b"]
    assert site.ask(target="/a/%62").status == 429


def test_a_hook_judges_every_reading_of_a_path(site):
    site.add()
    site.route(
        before="""if request.path:find("^/admin") then return {status = 403} end
        if request.path:find("^/me") and request.path ~= "/me/x" then return {status = 403} end
        request.path = "/v2" .. request.path"""
    )
    assert received(site, "/a//b%7E?q") == "/v2/a//b%7E?q"
    for target in ("/admin", "//admin", "/%61dmin", "/x/../admin", "/;/admin", "/%2Fadmin"):
        assert received(site, target) == 403, target
    assert received(site, "/admin/../x") == "/v2/x"
    assert received(site, "/me//x") == "/v2/me/x"


def readings(target):
    """Yields the paths for which servers take a target, with their steps in any order."""
    steps = [
        urllib.parse.unquote,
        lambda path: path.replace("\\", "/"),
        lambda path: re.sub(r";[^/]*", "", path),
        lambda path: re.sub(r"/+", "/", path),
        lambda path: posixpath.normpath("/" + path.lstrip("/")),
        lambda path: re.sub(r"^/[/\\]+[^/\\]*", "", path),  # takes the first segment for a host
    ]
    paths = {(target, frozenset())}
    while paths:
        yield from (path for path, _ in paths)
        paths = {
            (step(path), done | {step})
            for path, done in paths
            for step in steps
            # A server looks for a host only at first.
            if step not in done and (step is not steps[-1] or not done)
        }


def test_no_spelling_of_a_path_passes_a_login(start_cluster, sites):
    node = start_cluster(nodes=1, proxy=True).nodes[0]
    surely(node, "ACL", "SETUSER", "ann", "on", ">password")
    site = sites(node)
    site.add()
    site.route("-admin", path="/a", login=True)
    site.route("-health", path="/a/h")
    site.route("-stripped", path="/s", strip_path=True)
    site.route("-inner", path="/s/i", login=True)
    parts = ["a", "%61", "h", "", "..", "%2e.", ";x%2Fy", "\\x", "a%2Fh;", "i"]
    targets = ["/" + "/".join(some) for some in itertools.product(parts, repeat=3)]
    targets += ["/s" + one for one in targets if "i" in one]
    site.exchange(b"".join(f"GET {one} HTTP/1.1\r\nHOST\r\n\r\n".encode() for one in targets))
    assert len(site.backends[0].seen) > 500
    for target, prefix in {
        (one.target, one.headers.get("X-Forwarded-Prefix", "")) for one in site.backends[0].seen
    }:
        for path in readings(target):
            assert not re.match(r"/a(/(?!h(/|$))|$)|/s/i(/|$)", prefix + path), (target, path)
