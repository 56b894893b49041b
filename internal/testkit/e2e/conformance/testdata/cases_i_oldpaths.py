"""I: the old paths below /riak, and the Link header."""

import re

from harness import case


@case("I89", "/riak/B/K is the same object as /buckets/B/keys/K")
def i89(t):
    bucket = t.bucket()
    old = f"/riak/{bucket.name}"
    t.stored(old + "/k", "x")
    response = t.get(bucket.key("k")).want(200, "x")
    t.get(old + "/k").want(
        200,
        "x",
        {"ETag": response.etag, "X-Riak-Vclock": response.clock, "Link": re.compile(re.escape(f'<{old}>; rel="up"'))},
    )
    place = (
        t.post(old, "y").want(201, headers={"Location": re.compile(f"^{re.escape(old)}/[0-9A-Za-z]+$")}).get("Location")
    )
    t.get(place).want(200, "y")
    t.delete(old + "/k").want(204)
    t.get(bucket.key("k")).want(404)


@case("I91", "links are stored, and returned together with the link to the bucket")
def i91(t):
    bucket = t.bucket()
    key = bucket.key()
    link = f'<{bucket.key("k2")}>; riaktag="friend"'
    t.stored(key, "x", {"Link": link})
    t.get(key).want(200, "x", {"Link": re.compile(re.escape(link))}).want_header(
        "Link", re.compile(re.escape(f'<{bucket.path}>; rel="up"'))
    )
    t.put(bucket.key("bad"), "x", {"Link": "nonsense"}).want(400).contains(
        "Invalid Link header. Links must be of the form\n", '</buckets/BUCKET/keys/KEY>; riaktag="TAG"'
    )
    t.get(bucket.key("bad")).want(404)
