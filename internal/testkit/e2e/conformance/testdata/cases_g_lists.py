"""G: lists of keys and buckets."""

import re

from harness import case, from_json, json_stream


@case("G79", "keys=true lists the keys of a bucket")
def g79(t):
    bucket = t.bucket()
    response = t.get(bucket.keys + "?keys=true").want(200)
    response.true(from_json(response) == {"keys": []}, '{"keys":[]} for a bucket without keys')
    for name in "a", "b", "c":
        t.stored(bucket.key(name), name)
    response = t.get(bucket.keys + "?keys=true").want(200, headers={"Content-Type": re.compile("^application/json")})
    keys = from_json(response)
    response.true(list(keys) == ["keys"] and sorted(keys["keys"]) == ["a", "b", "c"], '{"keys":[...]} with a, b and c')
    response = t.get(bucket.keys).want(200)
    response.true(from_json(response) == {}, "{} without a parameter")


@case("G81", "buckets=true and buckets=stream list the buckets")
def g81(t):
    bucket, empty = t.bucket(), t.bucket()
    t.stored(bucket.key(), "x")
    response = t.get("/buckets?buckets=true").want(200, headers={"Content-Type": re.compile("^application/json")})
    names = from_json(response)["buckets"]
    response.true(
        names.count(bucket.name) == 1, f"{bucket.name} once", f"{names.count(bucket.name)} times among {len(names)}"
    )
    response.true(empty.name not in names, "no bucket without keys")
    response = t.get("/buckets?buckets=stream").want(200)
    found = json_stream(response)
    response.true(all(list(o) == ["buckets"] for o in found), 'objects {"buckets":[...]}')
    response.true(found[-1] == {"buckets": []}, '{"buckets":[]} at the end', str(found[-1]))
    names = [name for o in found for name in o["buckets"]]
    response.true(
        names.count(bucket.name) == 1, f"{bucket.name} once", f"{names.count(bucket.name)} times among {len(names)}"
    )


@case("G81b", "/buckets without a parameter returns an empty list")
def g81b(t):
    response = t.get("/buckets").want(200)
    response.true(from_json(response) == {"buckets": []}, '{"buckets":[]}')
