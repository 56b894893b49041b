"""E: parameters and errors."""

import re

from harness import case

QUORUMS = "r", "w", "dw", "rw", "pr", "pw", "node_confirms"


@case("E64", "quorum parameters take numbers and words")
def e64(t):
    key = t.key(mult=False)
    for value in "one", "quorum", "all", "default", "1", "3":
        t.put(f"{key}?w=all", "x").want(204)  # A read with r=1 could miss a write with a smaller quorum.
        for name in QUORUMS:
            t.get(f"{key}?{name}={value}").want(200, "x")
            t.put(f"{key}?{name}={value}", "x").want(204)
        query = "&".join(f"{name}={value}" for name in QUORUMS)
        t.delete(f"{key}?{query}").want(204)
        t.put(f"{key}?{query}", "x").want(204)


@case("E65", "malformed quorum parameters are refused")
def e65(t):
    key = t.key()
    text = {"Content-Type": re.compile("^text/plain")}
    for name in QUORUMS:
        message = f"{name} query parameter must be an integer or one of the following words: 'one', 'quorum' or 'all'"
        t.get(f"{key}?{name}=foo").want(400, headers=text).contains(message)
        t.get(f"{key}?{name}=").want(400).contains(message)
        t.put(f"{key}?{name}=foo", "x").want(400).contains(message)
        t.delete(f"{key}?{name}=1.5").want(400).contains(message)
    t.get(f"{key}?r=foo&w=bar").want(400).contains("r query parameter", "w query parameter")
    t.get(key).want(404)


@case("E65a", "negative quorums are refused")
def e65a(t):
    key = t.key()
    for name in QUORUMS:
        t.put(f"{key}?{name}=-1", "x").want(400)
        t.get(f"{key}?{name}=-1").want(400)
    t.get(key).want(404)


@case("E66", "quorums above n_val are refused")
def e66(t):
    key = t.key()
    message = "invalid for bucket n value of 3"
    for name in "w", "dw", "pw":
        t.put(f"{key}?{name}=4", "x").want(400).contains(message)
    t.get(key).want(404)
    t.stored(key, "x")
    for name in "r", "pr":
        t.get(f"{key}?{name}=4").want(400).contains(message)
    t.get(key).want(200, "x")


@case("E66a", "a value that is too large is 413")
def e66a(t):
    key = t.key()
    t.put(key, bytes(16 << 20)).want(413)
    t.get(key).want(404)
    t.stored(key, bytes(1000))
    t.get(key).want(200, bytes(1000))


@case("E68", "timeout is a number of milliseconds")
def e68(t):
    bucket = t.bucket()
    key = bucket.key()
    message = 'Bad timeout value "abc"'
    t.put(key + "?timeout=abc", "x").want(400).contains(message)
    t.get(key + "?timeout=abc").want(400).contains(message)
    t.delete(key + "?timeout=abc").want(400).contains(message)
    t.get(bucket.keys + "?keys=true&timeout=abc").want(400)
    t.get("/buckets?buckets=true&timeout=abc").want(400)
    t.put(key + "?timeout=5000", "x").want(204)
    t.get(key + "?timeout=5000").want(200, "x")
    t.get(bucket.keys + "?keys=true&timeout=5000").want(200)
    t.delete(key + "?timeout=5000").want(204)


@case("E70", "an unknown bucket type is 404")
def e70(t):
    root = "/types/nope"
    key = root + "/buckets/b/keys/k"
    text = "Unknown bucket type: nope"
    t.get(key).want(404).contains(text)
    t.put(key, "x").want(404).contains(text)
    t.delete(key).want(404).contains(text)
    t.get(root + "/buckets/b/keys?keys=true").want(404)
    t.get(root + "/buckets/b/props").want(404)
    t.get(root + "/buckets?buckets=true").want(404)
    t.get(root + "/props").want(404)
