"""C: delete and tombstones."""

import re

from harness import MULTIPART, case, parts, vtags
from rawhttp import ABSENT, PRESENT


@case("C44", "DELETE removes the value, and a second DELETE returns 404")
def c44(t):
    key = t.key()
    t.stored(key, "x")
    t.delete(key).want(204, b"")
    t.get(key).want(404, "not found\n")
    t.delete(key).want(404, "not found\n")


@case("C45", "DELETE of a missing key is 404")
def c45(t):
    key = t.key()
    t.delete(key).want(404, "not found\n")
    t.get(key).want(404)


@case("C46", "the 404 of a tombstone has a clock and X-Riak-Deleted")
def c46(t):
    key = t.key(mult=True)
    t.stored(key, "x")
    clock = t.get(key).want(200).clock
    t.delete(key).want(204)
    response = t.get(key).want(404, "not found\n", {"X-Riak-Vclock": PRESENT, "X-Riak-Deleted": "true"})
    response.true(response.clock != clock, "a clock newer than the value's", response.clock)


@case("C47", "a write with the tombstone's clock replaces it")
def c47(t):
    key = t.key(mult=True)
    t.stored(key, "x")
    t.delete(key).want(204)
    clock = t.get(key).want(404).clock
    t.stored(key, "new", clock=clock)
    t.values_are(key, "new").want_header("X-Riak-Deleted", ABSENT)


@case("C48", "a write without a clock survives an earlier tombstone")
def c48(t):
    key = t.key(mult=True)
    t.stored(key, "x")
    t.delete(key).want(204)
    t.stored(key, "new")
    if t.get(key).status == 200:  # The API may omit a tombstone that has a live sibling.
        t.values_are(key, "new")
        return
    response = t.get(key, MULTIPART).want(300)
    found = parts(response)
    dead = [p for p in found if p.get("X-Riak-Deleted") == "true"]
    response.true([p.body for p in dead] == [b""], "one part with X-Riak-Deleted: true and no value")
    response.true([p.body for p in found if p not in dead] == [b"new"], "one part with the new value")
    for tag in vtags(t.get(key).want(300)):
        one = t.get(f"{key}?vtag={tag}").want(200)
        one.want_header("X-Riak-Deleted", "true" if one.body == b"" else ABSENT)


@case("C44a", "a key can be deleted and written repeatedly")
def c44a(t):
    key = t.key(mult=False)
    for round_ in range(3):
        t.stored(key, f"value {round_}")
        t.get(key).want(200, f"value {round_}", {"ETag": re.compile(".")})
        t.delete(key).want(204)
        t.delete(key).want(404)
        t.head(key).want(404, b"")
