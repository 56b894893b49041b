"""A: service and basic objects."""

import gzip
import re
import time

from harness import case, from_json, http_date
from rawhttp import ABSENT, PRESENT


@case("A01", "/ping returns OK")
def a01(t):
    t.get("/ping").want(200, "OK")
    t.head("/ping").want(200, b"")


@case("A02", "stats are a JSON object with nodename and riak_kv_version")
def a02(t):
    response = t.get("/stats").want(200, headers={"Content-Type": re.compile("^application/json")})
    stats = from_json(response)
    for name in "nodename", "riak_kv_version":
        response.true(isinstance(stats.get(name), str) and stats[name], f"a string {name}", repr(stats.get(name)))


@case("A04", "PUT stores a value, and GET returns it with all headers")
def a04(t):
    bucket = t.bucket()
    key = bucket.key()
    start = int(time.time())
    t.put(key, "hello").want(204, b"", {"Content-Type": PRESENT, "ETag": ABSENT, "X-Riak-Vclock": ABSENT})
    response = t.get(key).want(
        200,
        "hello",
        {
            "Content-Type": "text/plain",
            "Content-Length": "5",
            "X-Riak-Vclock": re.compile(r"^[A-Za-z0-9+/_=-]+$"),
            "ETag": re.compile(r'^"[^"]+"$'),
            "Link": re.compile(re.escape(f'<{bucket.path}>; rel="up"')),
            "Vary": re.compile("Accept-Encoding", re.I),
        },
    )
    date = http_date(response, "Last-Modified")
    end = time.time()
    response.true(start <= date <= end, f"Last-Modified between {start} and {end}", str(date))


@case("A05", "a second PUT replaces the value, and changes the ETag and the vector clock")
def a05(t):
    key = t.key(mult=False)
    t.stored(key, "one")
    first = t.get(key).want(200, "one")
    t.put(key, "two").want(204, b"")
    second = t.get(key).want(200, "two")
    second.true(second.etag != first.etag, f"an ETag other than {first.etag}", second.etag)
    second.true(second.clock != first.clock, f"a clock other than {first.clock}", second.clock)


@case("A06", "PUT without Content-Type is refused")
def a06(t):
    key = t.key()
    t.put(key, "hello", type=None).want(400).contains("Missing Content-Type request header")
    t.get(key).want(404)


@case("A08", 'a missing key is 404 with the text "not found"')
def a08(t):
    key = t.key()
    t.get(key).want(
        404,
        "not found\n",
        {"Content-Type": re.compile("^text/plain"), "X-Riak-Vclock": ABSENT, "X-Riak-Deleted": ABSENT},
    )
    t.head(key).want(404, b"")


@case("A09", "HEAD has the headers of GET and no body")
def a09(t):
    key = t.key()
    t.stored(key, "twelve bytes", {"X-Riak-Meta-A": "b"})
    get = t.get(key).want(200, "twelve bytes")
    head = t.head(key).want(200, b"", {"Content-Length": "12"})
    for name in "X-Riak-Vclock", "ETag", "Last-Modified", "Content-Type", "Link", "Vary", "X-Riak-Meta-A":
        head.want_header(name, get.get(name) or PRESENT)


@case("A10", "an empty value can be stored")
def a10(t):
    key = t.key()
    t.stored(key, b"")
    t.get(key).want(200, b"", {"Content-Length": "0", "X-Riak-Vclock": PRESENT, "Content-Type": "text/plain"})


@case("A12", "a chunked PUT of 1 MiB is stored unchanged")
def a12(t):
    key = t.key()
    value = bytes(range(256)) * 4096
    t.put(key, value, type="application/octet-stream", chunked=True).want(204)
    response = t.get(key).want(200)
    response.true(response.body == value, "the same 1 MiB", f"{len(response.body)} bytes that differ")


@case("A14", "returnbody=true returns the same response as the next GET")
def a14(t):
    bucket = t.bucket()
    key = bucket.key()
    put = t.put(key + "?returnbody=true", "value", {"X-Riak-Meta-A": "b"}).want(
        200,
        "value",
        {
            "Content-Type": "text/plain",
            "X-Riak-Meta-A": "b",
            "Last-Modified": PRESENT,
            "Link": re.compile(re.escape(f'<{bucket.path}>; rel="up"')),
        },
    )
    get = t.get(key).want(200, "value")
    for name in "X-Riak-Vclock", "ETag", "Last-Modified":
        get.want_header(name, put.get(name) or PRESENT)


@case("A16", "POST without a key generates a key")
def a16(t):
    bucket = t.bucket()
    place = re.compile(f"^{re.escape(bucket.keys)}/[0-9A-Za-z]+$")
    first = t.post(bucket.keys, "v").want(201, b"", {"Location": place})
    t.get(first.get("Location")).want(200, "v", {"Content-Type": "text/plain"})
    second = t.post(bucket.keys, "v").want(201, headers={"Location": place})
    second.true(second.get("Location") != first.get("Location"), "another key each time", second.get("Location"))
    t.post(bucket.keys + "?returnbody=true", "w").want(201, "w", {"Location": place, "X-Riak-Vclock": PRESENT})
    t.post(bucket.keys, "v", type=None).want(400)


@case("A16a", "Location is percent-encoded")
def a16a(t):
    bucket = t.bucket(name="conf a/b " + t.bucket().name)
    response = t.post(bucket.keys, "v").want(
        201, headers={"Location": re.compile(f"^{re.escape(bucket.keys)}/[0-9A-Za-z]+$")}
    )
    t.get(response.get("Location")).want(200, "v")


@case("A18", "unsupported methods are refused")
def a18(t):
    key = t.key()
    t.home.send("PATCH", key, {"Content-Type": "text/plain"}, "x").want((405, 501))
    response = t.home.send("OPTIONS", key).want(405)
    allow = {m.strip() for m in (response.get("Allow") or "").split(",")}
    response.true(
        allow == {"HEAD", "GET", "POST", "PUT", "DELETE"}, "Allow: HEAD, GET, POST, PUT, DELETE", str(sorted(allow))
    )
    t.delete("/ping").want(405, headers={"Allow": PRESENT})


@case("A19", "an unknown path returns 404")
def a19(t):
    t.get("/nosuch/path").want(404)
    t.get("/buckets/a/nosuch/b").want(404)
    t.get("/ping").want(200)


@case("A21", "user metadata is kept, and replaced by the next PUT")
def a21(t):
    key = t.key()
    t.stored(key, "x", {"X-Riak-Meta-Color": "blue", "X-Riak-Meta-n": "1"})
    response = t.get(key).want(200, "x", {"X-Riak-Meta-Color": "blue", "X-Riak-Meta-n": "1"})
    t.stored(key, "y", clock=response.clock)
    t.get(key).want(200, "y", {"X-Riak-Meta-Color": ABSENT, "X-Riak-Meta-n": ABSENT})


@case("A23", "with Accept-Encoding: gzip, the body matches its Content-Encoding")
def a23(t):
    key = t.key()
    value = b"much the same " * 100
    t.stored(key, value)
    response = t.get(key, {"Accept-Encoding": "gzip"}).want(200)
    coding = response.get("Content-Encoding")
    response.true(coding in (None, "identity", "gzip"), "Content-Encoding gzip or none", coding)
    body = gzip.decompress(response.body) if coding == "gzip" else response.body
    response.true(body == value, "the value that was stored")
    t.get(key).want(200, value, {"Content-Encoding": ABSENT})


@case("A25", 'the type "default" contains the buckets that have no type')
def a25(t):
    bucket = t.bucket()
    key = bucket.key()
    t.stored(key, "x")
    plain = t.get(key).want(200, "x")
    t.get("/types/default" + key).want(200, "x", {"X-Riak-Vclock": plain.clock, "ETag": plain.etag})
    key = bucket.key()
    t.stored("/types/default" + key, "y")
    t.get(key).want(200, "y")
