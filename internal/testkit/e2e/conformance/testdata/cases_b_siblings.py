"""B: causality and siblings."""

import re

from harness import ANY_FORM, MULTIPART, case, http_date, parts, vtags
from rawhttp import ABSENT, PRESENT


@case("B27", "two blind writes become siblings: 300 and a list of vtags")
def b27(t):
    key = t.key(mult=True)
    t.stored(key, "a")
    t.stored(key, "b")
    response = t.get(key).want(300, headers={"Content-Type": re.compile("^text/plain"), "X-Riak-Vclock": PRESENT})
    response.true(len(set(vtags(response))) == 2, "two different vtags")
    t.get(key, {"Accept": "*/*"}).want(300, response.body)


@case("B28", "siblings can be read as multipart/mixed")
def b28(t):
    bucket = t.bucket(mult=True)
    key = bucket.key()
    t.stored(key, b"a\x00\r\n--a")
    t.stored(key, b"b\r\n")
    tags = vtags(t.get(key).want(300))
    response = t.get(key, MULTIPART).want(300, headers={"X-Riak-Vclock": PRESENT})
    found = parts(response)
    response.true(
        sorted(p.body for p in found) == [b"a\x00\r\n--a", b"b\r\n"],
        "both values, byte for byte",
        str([p.body for p in found]),
    )
    response.true(
        sorted(p.get("Etag") or "" for p in found) == sorted(tags),
        f"parts with Etag {tags} (no quotes)",
        str([p.get("Etag") for p in found]),
    )
    for part in found:
        response.true(
            part.get("Content-Type") == "text/plain", "Content-Type text/plain in each part", str(part.headers)
        )
        response.true(
            f'<{bucket.path}>; rel="up"' in (part.get("Link") or ""),
            "a Link to the bucket in each part",
            str(part.headers),
        )
        response.true(
            re.search(r"GMT$", part.get("Last-Modified") or ""), "Last-Modified in each part", str(part.headers)
        )
        response.true(part.get("X-Riak-Vclock") is None, "no clock in the parts", str(part.headers))
        response.true("Etag" in [name for name, _ in part.headers], "the spelling Etag", str(part.headers))


@case("B29", "vtag picks one sibling")
def b29(t):
    key = t.key(mult=True)
    t.stored(key, "a")
    t.stored(key, "b")
    all_ = t.get(key).want(300)
    tags = vtags(all_)
    values = []
    for tag in tags:
        one = t.get(f"{key}?vtag={tag}").want(
            200, headers={"ETag": f'"{tag}"', "X-Riak-Vclock": all_.clock, "Content-Type": "text/plain"}
        )
        values.append(one.body)
    t.want(sorted(values) == [b"a", b"b"], "[b'a', b'b']", values, f"GET {key}?vtag= each of {tags}")
    t.get(key + "?vtag=nope").want(404)


@case("B30", "a PUT with the clock of the siblings resolves them")
def b30(t):
    key = t.key(mult=True)
    t.stored(key, "a")
    t.stored(key, "b")
    clock = t.get(key).want(300).clock
    t.stored(key, "c", clock=clock)
    response = t.get(key).want(200, "c")
    response.true(response.clock != clock, "a new clock", response.clock)


@case("B32", "two writes with the same clock become siblings, and replace the earlier value")
def b32(t):
    key = t.key(mult=True)
    t.stored(key, "a")
    clock = t.get(key).want(200, "a").clock
    t.stored(key, "b", clock=clock)
    t.stored(key, "c", clock=clock)
    t.values_are(key, "b", "c")


@case("B34", "with allow_mult=false, a key always has one value")
def b34(t):
    key = t.key(mult=False)
    t.stored(key, "a")
    stale = t.get(key).want(200, "a").clock
    t.stored(key, "b")
    t.get(key).want(200, "b")
    t.stored(key, "c", clock=stale)
    response = t.get(key).want(200)
    response.true(response.body in (b"b", b"c"), "one of the values b and c")


@case("B35", "returnbody=true returns the siblings that a write creates")
def b35(t):
    key = t.key(mult=True)
    t.stored(key, "a")
    path = key + "?returnbody=true"
    response = t.put(path, "b", ANY_FORM).want(
        300, headers={"X-Riak-Vclock": PRESENT, "ETag": PRESENT, "Last-Modified": PRESENT}
    )
    response.true(sorted(p.body for p in parts(response)) == [b"a", b"b"], "parts a and b")
    response = t.put(path, "c", {"Accept": "*/*"}).want(300)
    response.true(sorted(p.body for p in parts(response)) == [b"a", b"b", b"c"], "parts a, b and c")
    response = t.put(path, "d").want(300, headers={"Content-Type": re.compile("^text/plain")})
    response.true(len(vtags(response)) == 4, "four vtags")
    t.put(path, "e", clock=response.clock).want(200, "e")


@case("B37", "the same value written twice without a clock is two siblings")
def b37(t):
    key = t.key(mult=True)
    t.stored(key, "same")
    t.stored(key, "same")
    t.values_are(key, "same", "same")


@case("B41", "a malformed vector clock is refused")
def b41(t):
    key = t.key(mult=True)
    for damaged in "zzzz", "!not base64!", "AAAAAAAAAAAAAAAAAAAAAAAA":
        t.put(key, "x", clock=damaged).want(400)
    t.get(key).want(404)


@case("B42a", "asis=true is refused: it would use a dot twice")
def b42a(t):
    key = t.key(mult=True)
    t.stored(key, "a")
    t.put(key + "?asis=true", "b", clock=t.get(key).want(200, "a").clock).want(400)
    t.get(key).want(200, "a")


@case("B41a", "the clock of another key is refused")
def b41a(t):
    one, two = t.key(mult=True), t.key(mult=True)
    t.stored(one, "a")
    t.stored(two, "b")
    clock = t.get(one).want(200, "a").clock
    t.put(two, "c", clock=clock).want(400)
    t.delete(two, {"X-Riak-Vclock": clock}).want(400)
    t.get(two).want(200, "b")


@case("B27a", "a response with siblings has its own ETag, Last-Modified and vector clock")
def b27a(t):
    key = t.key(mult=True)
    t.stored(key, "a")
    one = t.get(key).want(200, "a")
    t.stored(key, "b")
    response = t.get(key).want(300, headers={"ETag": re.compile(r'^"[^"]+"$')})
    response.true(
        response.etag != one.etag and response.etag.strip('"') not in vtags(response),
        "an ETag that no sibling has",
        response.etag,
    )
    http_date(response, "Last-Modified")
    multi = t.get(key, MULTIPART).want(300, headers={"ETag": response.etag, "X-Riak-Vclock": response.clock})
    multi.true(all(p.get("X-Riak-Deleted") is ABSENT for p in parts(multi)), "no X-Riak-Deleted: nothing was deleted")
