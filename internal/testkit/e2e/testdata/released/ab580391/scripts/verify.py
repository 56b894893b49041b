#!/usr/bin/env python3
"""Checks a copy of the data of Cartwheel 0.13.0, and changes that copy. Usage: verify.py [--restored] URL URL URL"""
import base64, hashlib, json, os, sys, time, urllib.error, urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
SHOP = "/v1/types/shop/buckets/"
SETTINGS = ("indexes", "changes", "max_value_bytes")
results = []


def call(url, method, path, body=None, headers=None):
    """Sends bytes unchanged, and any other body as JSON."""
    if body is not None and not isinstance(body, bytes):
        body = json.dumps(body).encode()
    request = urllib.request.Request(url + path, body, {"Content-Type": "application/json", **(headers or {})}, method=method)
    try:
        response = urllib.request.urlopen(request, timeout=60)
    except urllib.error.HTTPError as error:
        response = error
    return response.status, response.read(), response.headers


def observe(url, path):
    """Returns what a read shows, without the parts that depend on the node or the cluster. It waits for the build of an index."""
    deadline = time.time() + 60
    while True:
        status, body, _ = call(url, "GET", path)
        if status != 503 or time.time() > deadline:
            break
        time.sleep(0.2)

    document = json.loads(body)
    if path.endswith("/index"):
        return {name: [index["from"], index.get("inherited"), index.get("also_own")] for name, index in document["indexes"].items()}
    document = document.get("props", document)
    if "siblings" in document:
        document["siblings"] = sorted(sibling["json"] for sibling in document["siblings"])
        if document.get("status") == 409:  # The release reported a conflict in JSON with 200.
            document["status"] = 200
    if len(document.get("base64", "")) > 1000:
        document["base64"] = "SHA-256 " + hashlib.sha256(document["base64"].encode()).hexdigest()
    names = ("status", "json", "value", "base64", "content_type", "siblings", "deleted", "last_modified", "expires", "meta",
             "keys", "results", "allow_mult", "w", *SETTINGS)
    return {name: document[name] for name in names if name in document}


def check(what, got, wanted):
    results.append(got == wanted)
    if got != wanted:
        print("FAILED %s: got %.200r, wanted %.200r" % (what, got, wanted))


def changed_keys(url, bucket, since):
    status, body, _ = call(url, "GET", SHOP + bucket + "/changes?follow=false&since=" + since)
    return sorted({line["key"] for line in map(json.loads, body.splitlines()) if "key" in line}) if status == 200 else status


def check_kept_tokens(urls, expected):
    """Tries what clients may have kept. Contexts and versions belong to their cluster, so a restore does not keep them."""
    conflict = "/v1/buckets/plain/keys/conflict"
    call(urls[1], "PUT", conflict + "?w=all", "merged", {"X-Cartwheel-Context": expected["context"]})
    check("a kept context replaces all siblings", observe(urls[2], conflict + "?format=json&r=all").get("json"), "merged")

    cart = "/v1/types/sets/buckets/carts/datatypes/anna"
    call(urls[0], "POST", cart + "?w=all", {"remove": "before", "context": expected["set_context"]})
    check("a kept context removes an element", observe(urls[2], cart + "?r=all"), {"value": ["after"]})

    statuses = [call(urls[1], "PUT", "/v1/types/consistent/buckets/names/keys/anna", n, {"If-Match": expected["version"]})[0] for n in (3, 4)]
    check("a kept version allows exactly one write", statuses, [204, 412])


def check_copies(urls):
    """Only the type's next change shows whether a bucket has its own copy of a setting."""
    call(urls[0], "PUT", "/v1/types/shop/props", {"indexes": None, "changes": 0, "max_value_bytes": 100})
    for bucket, copied in (("copies", SETTINGS), ("own-index", ("indexes",)), ("echoes", ()), ("inherits", ())):
        got = {
            "indexes": observe(urls[1], SHOP + bucket + "/index/colour_bin/red").get("keys") == ["first", "second"],
            "changes": changed_keys(urls[1], bucket, "all") == ["first", "second"],
            "max_value_bytes": call(urls[1], "PUT", SHOP + bucket + "/keys/large", "x" * 1000)[0] == 204,
        }
        for name in SETTINGS:
            check("%s of the bucket %s outlasts the type's" % (name, bucket), got[name], name in copied)


def check_bucket_backup(urls, expected):
    """Restores the pages of a backup of one bucket, which has no properties of other buckets."""
    statuses = {call(urls[0], "POST", "/v1/restore", base64.b64decode(page), {"Content-Type": "application/octet-stream"})[0]
                for page in expected["bucket_backup"]["pages"]}
    check("the restore of one bucket", statuses, {200})
    for path, wanted in expected["bucket_backup"]["reads"].items():
        check(path, observe(urls[1], path), wanted)


def main(urls, is_restored):
    with open(HERE + "/expected.json") as file:
        expected = json.load(file)
    for url in urls:
        for path, wanted in expected["reads"].items():
            got = observe(url, path)
            if is_restored and "/consistent/" in path:  # A restore writes a linearizable key as a new version.
                got["last_modified"] = wanted["last_modified"]
            check(path, got, wanted)

    if not is_restored:
        check_kept_tokens(urls, expected)
    check_copies(urls)
    check_bucket_backup(urls, expected)

    print("%d passed, %d failed" % (results.count(True), results.count(False)))
    return not all(results)


if __name__ == "__main__":
    sys.exit(main([arg for arg in sys.argv[1:] if arg != "--restored"], "--restored" in sys.argv))
