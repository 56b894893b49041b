#!/usr/bin/env python3
"""Checks a copy of the data of Cartwheel 0.12.0, and changes that copy. Usage: verify.py [--restored] URL URL URL"""
import json, os, sys, urllib.error, urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
results = []


def call(url, method, path, body=None, headers=None):
    request = urllib.request.Request(url + path, body and body.encode(), {"Content-Type": "application/json", **(headers or {})}, method=method)
    try:
        response = urllib.request.urlopen(request, timeout=60)
    except urllib.error.HTTPError as error:
        response = error
    return response.status, response.read().decode(), response.headers


def observe(url, path):
    """Returns what a read shows, without the parts that depend on the node or the cluster."""
    document = json.loads(call(url, "GET", path)[1])
    document = document.get("props", document)
    if "siblings" in document:
        document["siblings"] = sorted(sibling["json"] for sibling in document["siblings"])
        if document.get("status") == 409:  # The release reported a conflict in JSON with 200.
            document["status"] = 200
    names = ("status", "json", "value", "siblings", "last_modified", "expires", "meta", "keys", "allow_mult", "w")
    return {name: document[name] for name in names if name in document}


def check(what, got, wanted):
    results.append(got == wanted)
    if got != wanted:
        print("FAILED %s: got %.200r, wanted %.200r" % (what, got, wanted))


def main(urls, is_restored):
    with open(HERE + "/expected.json") as file:
        expected = json.load(file)
    for url in urls:
        for path, wanted in expected["reads"].items():
            got = observe(url, path)
            if is_restored and "/consistent/" in path:  # A restore writes a linearizable key as a new version.
                got["last_modified"] = wanted["last_modified"]
            check(path, got, wanted)

    def value(path):
        return observe(urls[2], path + "?format=json&r=all").get("json")

    # The stored future timestamps must not move the clock of n1 ahead again, so a drop also deletes its new key.
    call(urls[0], "PUT", "/v1/buckets/latest/keys/new?w=all", "1")
    call(urls[1], "DELETE", "/v1/buckets/latest?confirm=latest&before=" + expected["before_the_wrong_time"])
    check("the keys that survive a drop", observe(urls[2], "/v1/buckets/latest/keys"), {"keys": ["ahead", "ahead-then-corrected"]})

    call(urls[1], "PUT", "/v1/buckets/latest/keys/ahead?w=all", '"replaced"')
    check("a write replaces a value from the future", value("/v1/buckets/latest/keys/ahead"), "replaced")
    for bucket in ("set-ahead", "set-corrected"):
        call(urls[1], "PUT", "/v1/buckets/%s/props" % bucket, '{"w":2}')
        check("a property of %s can change" % bucket, observe(urls[0], "/v1/buckets/%s/props" % bucket).get("w"), 2)

    if not is_restored:  # Contexts belong to their cluster.
        call(urls[1], "PUT", "/v1/buckets/plain/keys/conflict?w=all", '"merged"', {"X-Cartwheel-Context": expected["context"]})
        check("a kept context replaces all siblings", value("/v1/buckets/plain/keys/conflict"), "merged")

    print("%d passed, %d failed" % (results.count(True), results.count(False)))
    return not all(results)


if __name__ == "__main__":
    sys.exit(main([arg for arg in sys.argv[1:] if arg != "--restored"], "--restored" in sys.argv))
