"""GET /v1/file/link returns a presigned URL, which has the rights of its user and no more."""
import urllib.parse

import pytest
from _http import Http
from _s3 import endpoint, send
from _tap import PATIENCE, poll
from _users import add_user, close, http_as, order

pytestmark = pytest.mark.together

PATH = "shop/a b+é?#%//x"


def link(web, **query):
    return web.ask("GET", "/v1/file/link?" + urllib.parse.urlencode({"path": PATH} | query))


@pytest.fixture(scope="module")
def node(start_shared):
    shared = start_shared(nodes=1, s3=True)
    web = Http(shared.nodes[0])
    for words in [("CREATE", "shop"), ("PUT", PATH, "bill"), ("PUT", "shop/other", "private")]:
        web.call("FILE." + words[0], *words[1:])
    unsigned = link(web).ok()
    assert unsigned["expires_ms"] is None
    assert send(shared.nodes[0], "GET", unsigned["url"])[2] == b"bill"
    close(shared)
    return shared.nodes[0]


def test_a_link_reads_one_file_until_its_key_is_revoked(node):
    add_user(node, "ann", "--role", "reader", "--keys", "shop/*")
    ann = http_as(node, "ann")
    assert link(ann).refused(409, "asterias user key ann")["code"] == "NOKEY"
    key = order(node, "user", "key", "ann")
    made = link(ann).ok()
    url = made["url"]
    assert url.startswith(endpoint(node)) and made["key_id"] == key["token_id"]
    assert key["token"].encode() not in made.body
    assert send(node, "GET", url)[2] == b"bill"
    assert send(node, "DELETE", url)[0] == 403
    assert send(node, "GET", "/shop/other?" + url.partition("?")[2])[0] == 403
    link(ann, path="blog/post").refused(403)
    order(node, "user", "key", "ann", "--revoke", key["token_id"])
    assert send(node, "GET", url)[0] == 403


def test_a_link_has_the_given_address_and_ends_in_time(node):
    order(node, "user", "key", "root")
    root = http_as(node, "root")
    url = link(root, endpoint="HTTPS://Files.Test:443/").ok()["url"]
    target = url.removeprefix("https://files.test")
    assert send(node, "GET", target, headers={"Host": "files.test"})[2] == b"bill"
    brief = link(root, expires_s=1).ok()["url"]
    poll(lambda: b"has expired" in send(node, "GET", brief)[2], PATIENCE, "the end of the link")
    token = order(node, "user", "token", "root", "--expires", "1h")["token"]
    url = link(Http(node, authorization=f"Bearer {token}"), expires_s=604800).ok()["url"]
    assert int(urllib.parse.parse_qs(url)["X-Amz-Expires"][0]) <= 3600


def test_a_wrong_request_for_a_link_names_its_fault(node):
    root = http_as(node, "root")
    link(root, path="").refused(400, "BUCKET/KEY")
    link(root, path="shop/absent").refused(404)
    link(root, path="shop/../other").refused(400, "rename")
    for life in ("0", "604801", "1h"):
        link(root, expires_s=life).refused(400, "s3-presigned-time-max")
    for address in ("files.test", "https://files.test/s3", "http://a@files.test", "http://"):
        link(root, endpoint=address).refused(400, "without a path")
