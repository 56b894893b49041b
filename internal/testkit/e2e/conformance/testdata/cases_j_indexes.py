"""J: secondary indexes."""

import re
from urllib.parse import quote

from harness import Bucket, case, fresh_name, from_json, json_stream, parts
from rawhttp import shorten

JSON = re.compile("^application/json")


def keys(t, path):
    response = t.get(path).want(200)
    value = from_json(response)
    response.true(isinstance(value, dict) and isinstance(value.get("keys"), list), '{"keys":[...]}')
    return sorted(value["keys"])


def finds(t, path, *wanted):
    t.want((got := keys(t, path)) == sorted(wanted), sorted(wanted), got, f"GET {path}")


def tag(t, path, clock=None, **terms):
    """Stores a value with index entries on all replicas, so that any query finds them."""
    t.stored(path + "?w=all", "x", {f"x-riak-index-{field}": str(term) for field, term in terms.items()}, clock=clock)


def get_page(t, path, node=None):
    response = t.get(path, node=node).want(200, headers={"Content-Type": JSON})
    value = from_json(response)
    response.true(isinstance(value, dict), "a JSON object")
    return value


def rows(page):
    """Returns the keys or the (term, key) pairs of a page, or of one part of a stream."""
    return page["keys"] if "keys" in page else [pair for row in page.get("results", []) for pair in row.items()]


def same(t, path, got, wanted):
    t.want(got == wanted, shorten(wanted, 400), shorten(got, 400), f"GET {path}")


def in_order(t, path, *wanted):
    same(t, path, rows(get_page(t, path)), list(wanted))


def after(page):
    return "&continuation=" + quote(page.get("continuation", "none was given"), safe="")


def pages(t, path):
    """Returns the rows of every page. The requests go to the nodes in turn."""
    found, more = [], ""
    while len(found) < 100:
        page = get_page(t, path + more, t.nodes[len(found) % len(t.nodes)])
        found.append(rows(page))
        if "continuation" not in page:
            break
        more = after(page)
    return found


def stream(t, path):
    """Returns the response to a streamed query, and the JSON object of each part."""
    response = t.get(path).want(200, headers={"Transfer-Encoding": "chunked"})
    found = []
    for part in parts(response):
        response.true(
            part.get("Content-Type") == "application/json", "parts of application/json", part.get("Content-Type")
        )
        objects = json_stream(response, part.body)
        response.true(
            len(objects) == 1 and len(objects[0]) == 1, "one object with one member in each part", shorten(part.body)
        )
        found += objects
    return response, found


@case("J92", "index entries are stored, returned and found")
def j92(t):
    bucket = t.bucket()
    t.stored(bucket.key("k"), "x", {"x-riak-index-age_int": "30", "x-riak-index-name_bin": "a, b"})
    response = t.get(bucket.key("k")).want(200, "x", {"x-riak-index-age_int": "30"})
    names = set((response.get("x-riak-index-name_bin") or "").split(", "))
    response.true(names == {"a", "b"}, "x-riak-index-name_bin: a, b", str(names))
    index = bucket.path + "/index"
    finds(t, index + "/age_int/30", "k")
    finds(t, index + "/name_bin/a", "k")
    finds(t, index + "/name_bin/b", "k")
    finds(t, index + "/name_bin/c")
    finds(t, index + "/age_int/3")


@case("J93", "a range query returns keys, or terms and keys")
def j93(t):
    bucket = t.bucket()
    for name, age in ("a", 19), ("b", 20), ("c", 30), ("d", 40), ("e", 41), ("f", 100):
        t.stored(bucket.key(name), "x", {"x-riak-index-age_int": str(age)})
    index = bucket.path + "/index/age_int"
    finds(t, index + "/20/40", "b", "c", "d")
    response = t.get(index + "/30/40?return_terms=true").want(200)
    results = from_json(response).get("results", [])
    response.true(
        sorted(map(str, results)) == sorted(map(str, [{"30": "c"}, {"40": "d"}])), '{"results":[{"30":"c"},{"40":"d"}]}'
    )
    finds(t, index + "/30?return_terms=true", "c")


@case("J96", "$key and $bucket find keys, and writes and deletes update an index")
def j96(t):
    bucket = t.bucket(mult=False)
    for name in "a", "b", "c", "d":
        t.stored(bucket.key(name), "x", {"x-riak-index-f_bin": "v"})
    index = bucket.path + "/index"
    finds(t, index + "/$key/b/c", "b", "c")
    finds(t, f"{index}/$bucket/{bucket.name}", "a", "b", "c", "d")
    finds(t, index + "/f_bin/v", "a", "b", "c", "d")
    t.delete(bucket.key("a")).want(204)
    t.update(bucket.key("b"), "y")
    t.update(bucket.key("c"), "y", headers={"x-riak-index-f_bin": "w"})
    t.wait(lambda: finds(t, index + "/f_bin/v", "d"))
    finds(t, index + "/f_bin/w", "c")


@case("J97", "malformed index requests are refused")
def j97(t):
    bucket = t.bucket()
    key = bucket.key()
    t.put(key, "x", {"x-riak-index-foo": "1"}).want(400).contains("Unknown field type for field: 'foo'.")
    t.put(key, "x", {"x-riak-index-age_int": "x"}).want(400).contains("Could not parse field 'age_int', value 'x'.")
    t.get(key).want(404)
    index = bucket.path + "/index"
    t.get(index + "/foo/1").want(400)
    t.get(index + "/age_int/x").want(400)
    t.get(index + "/age_int/1/2?max_results=0").want(400).contains('Invalid "max_results". 0 is not a positive integer')
    t.get(index + "/age_int/1/2?return_terms=maybe").want(400).contains(
        'Invalid "return_terms". "maybe" is not a boolean'
    )
    t.get(index + "/age_int/1/2?timeout=-1").want(400).contains("Bad timeout value")


@case("J110", "a query without matches returns an empty list")
def j110(t):
    bucket = t.bucket()
    index = bucket.path + "/index"
    same(t, index, get_page(t, index + "/f_bin/a"), {"keys": []})
    tag(t, bucket.key("k"), f_bin="m", n_int=5)
    for query in (
        "/other_bin/m",
        "/f_bin/M",
        "/f_int/5",
        "/n_bin/5",
        "/f_bin/z/a",
        "/n_int/9/1",
        "/n_int/6/9?max_results=3",
    ):
        same(t, index + query, get_page(t, index + query), {"keys": []})
    same(t, index, get_page(t, index + "/n_int/6/9?return_terms=true"), {"results": []})
    finds(t, index + "/f_bin/m", "k")


@case("J111", "field names ignore case, repeated headers add terms, and equal terms count once")
def j111(t):
    bucket = t.bucket()
    lines = [
        ("Content-Type", "text/plain"),
        ("X-Riak-Index-Color_BIN", "red, blue"),
        ("x-riak-index-color_bin", "Red, red"),
    ]
    t.home.send("PUT", bucket.key("k") + "?w=all", lines, "x").want(204)
    for field in "color_bin", "COLOR_Bin":
        in_order(
            t,
            f"{bucket.path}/index/{field}/A/z?return_terms=true&pagination_sort=true",
            ("Red", "k"),
            ("blue", "k"),
            ("red", "k"),
        )
    finds(t, bucket.path + "/index/color_bin/red", "k")


@case("J112", "a comma that no space follows is part of the term")
def j112(t):
    bucket = t.bucket()
    tag(t, bucket.key("k"), place_bin="52.5,13.4, home")
    index = bucket.path + "/index/place_bin"
    finds(t, index + "/52.5%2C13.4", "k")
    finds(t, index + "/home", "k")
    finds(t, index + "/52.5")
    t.put(bucket.key("l"), "x", {"x-riak-index-n_int": "1,2"}).want(400).contains(
        "Could not parse field 'n_int', value '1,2'."
    )


@case("J113", "integers are numbers of any size and sign")
def j113(t):
    bucket = t.bucket()
    big = 10**25
    for name, term in ("a", big), ("b", 10), ("c", "007"), ("d", 0), ("e", -2), ("f", -10):
        tag(t, bucket.key(name), n_int=term)
    index = bucket.path + "/index/n_int"
    in_order(
        t,
        f"{index}/-100/{big}?return_terms=true&pagination_sort=true",
        ("-10", "f"),
        ("-2", "e"),
        ("0", "d"),
        ("7", "c"),
        ("10", "b"),
        (str(big), "a"),
    )
    finds(t, index + "/7", "c")
    finds(t, index + "/-2/0", "d", "e")
    finds(t, f"{index}/11/{big - 1}")


@case("J114", "results are sorted bytewise by term and then by key, and a range includes both bounds")
def j114(t):
    bucket = t.bucket()
    for name, term in (
        ("k1", "b"),
        ("k2", "ab"),
        ("k4", "a"),
        ("k3", "a"),
        ("k5", "Z"),
        ("k6", "9"),
        ("k7", "10"),
        ("k8", "ba"),
    ):
        tag(t, bucket.key(name), f_bin=term)
    index = bucket.path + "/index/f_bin"
    in_order(t, index + "/0/z?pagination_sort=true", "k7", "k6", "k5", "k3", "k4", "k2", "k1", "k8")
    in_order(t, index + "/a/b?pagination_sort=false&max_results=9", "k3", "k4", "k2", "k1")
    finds(t, index + "/a", "k3", "k4")


@case("J115", "a key is returned once for each matching term")
def j115(t):
    bucket = t.bucket()
    tag(t, bucket.key("many"), n_int="1, 3, 8")
    tag(t, bucket.key("one"), n_int=2)
    index = bucket.path + "/index/n_int"
    finds(t, index + "/1/5", "many", "many", "one")
    same(
        t,
        index,
        get_page(t, index + "/1/5?return_terms=true&pagination_sort=true"),
        {"results": [{"1": "many"}, {"2": "one"}, {"3": "many"}]},
    )
    same(t, index, get_page(t, index + "/8/8?return_terms=true"), {"results": [{"8": "many"}]})


@case("J116", "only a full page has a continuation")
def j116(t):
    bucket = t.bucket()
    for i, name in enumerate("fedcba"):
        tag(t, bucket.key(name), n_int=i // 2)
    path = bucket.path + "/index/n_int/0/9?max_results="
    same(t, path + "3", pages(t, path + "3"), [["e", "f", "c"], ["d", "a", "b"], []])
    same(t, path + "4", pages(t, path + "4"), [["e", "f", "c", "d"], ["a", "b"]])
    same(t, path + "7", pages(t, path + "7"), [["e", "f", "c", "d", "a", "b"]])


@case("J117", "a continuation can be reused on every node and with any page size")
def j117(t):
    bucket = t.bucket()
    for name in "dbeac":
        tag(t, bucket.key(name), f_bin="same")
    path = bucket.path + "/index/f_bin/same?"
    first = get_page(t, path + "max_results=2")
    same(t, path, rows(first), ["a", "b"])
    for node in t.nodes:
        same(t, path, get_page(t, path + after(first)[1:], node), {"keys": ["c", "d", "e"]})
    in_order(t, path + "max_results=1" + after(first), "c")


@case("J118", "a stream has the framing that clients rely on")
def j118(t):
    bucket = t.bucket()
    for name in "abc":
        tag(t, bucket.key(name), f_bin="v")
    path = bucket.path + "/index/f_bin/v?stream=true"
    response, found = stream(t, path)
    same(t, path, sorted(row for part in found for row in rows(part)), ["a", "b", "c"])
    match = re.fullmatch(r"multipart/mixed; ?boundary=([0-9A-Za-z]{1,32})", response.get("Content-Type"))
    response.true(match, "an unquoted boundary of at most 32 letters and digits", response.get("Content-Type"))
    cut = b"\r\n--" + match[1].encode()
    response.true(response.body.startswith(cut + b"\r\n"), "a body that begins with CRLF --BOUNDARY CRLF")
    response.true(response.body.endswith(cut + b"--\r\n"), "a body that ends with CRLF --BOUNDARY-- CRLF")
    response.true(
        all(chunk.startswith(cut) for chunk in response.chunks),
        "a boundary at the start of each chunk",
        shorten(response.chunks),
    )


@case("J119", "the continuation is the last part of a streamed page")
def j119(t):
    bucket = t.bucket()
    for i, name in enumerate("zyxwv"):
        tag(t, bucket.key(name), n_int=i)
    path = bucket.path + "/index/n_int/0/9?stream=true&return_terms=true&max_results=3"
    _, first = stream(t, path)
    same(t, path, [row for part in first for row in rows(part)], [("0", "z"), ("1", "y"), ("2", "x")])
    same(t, path, list(first[-1]), ["continuation"])
    _, rest = stream(t, path + after(first[-1]))
    same(t, path, [row for part in rest for row in rows(part)], [("3", "w"), ("4", "v")])
    same(t, path, {name for part in rest for name in part}, {"results"})


@case("J120", "term_regex matches anywhere in the term, before results are counted")
def j120(t):
    bucket = t.bucket()
    for name, term in ("k1", "cat"), ("k2", "cow"), ("k3", "dog"), ("k4", "goat"), ("k5", "rat"):
        tag(t, bucket.key(name), f_bin=term)
    index = bucket.path + "/index"
    finds(t, index + "/f_bin/a/z?term_regex=at", "k1", "k4", "k5")
    finds(t, index + "/f_bin/a/z?term_regex=" + quote("^.at$"), "k1", "k5")
    finds(t, index + "/f_bin/a/z?term_regex=k1")
    same(t, index, pages(t, index + "/f_bin/a/z?term_regex=at&max_results=2"), [["k1", "k4"], ["k5"]])
    finds(t, index + "/$key/k0/k9?term_regex=" + quote("[24]"), "k2", "k4")
    t.get(index + "/f_bin/a/z?term_regex=" + quote("[a")).want(400).contains("Invalid term regular expression")
    t.get(index + "/n_int/1?term_regex=a").want(400).contains("Can not use term regular expressions on integer queries")


@case("J121", "siblings have the union of their entries, until they are resolved")
def j121(t):
    bucket = t.bucket(mult=True)
    key = bucket.key("k")
    tag(t, key, f_bin="left, both")
    tag(t, key, f_bin="right, both")
    path = bucket.path + "/index/f_bin/a/z?return_terms=true&pagination_sort=true"
    in_order(t, path, ("both", "k"), ("left", "k"), ("right", "k"))
    tag(t, key, t.get(key).want(300).clock, f_bin="both, new")
    in_order(t, path, ("both", "k"), ("new", "k"))


@case("J122", "a write replaces all entries; a refused write changes none")
def j122(t):
    bucket = t.bucket(mult=True)
    key, index = bucket.key("k"), bucket.path + "/index"
    tag(t, key, a_bin="1", b_bin="1")
    tag(t, key, t.get(key).clock, a_bin="2")
    clock = t.get(key).clock
    t.put(key, "y", {"x-riak-index-a_bin": "3", "If-None-Match": "*"}, clock=clock).want(412)
    t.put(key, "y", {"x-riak-index-a_bin": "4", "x-riak-index-n_int": "4.5"}, clock=clock).want(400)
    in_order(t, index + "/a_bin/0/9?return_terms=true", ("2", "k"))
    finds(t, index + "/b_bin/1")


@case("J123", "$bucket and $key need no entries and have no terms")
def j123(t):
    bucket = t.bucket()
    for name in "a", "ab", "b":
        tag(t, bucket.key(name))
    index = bucket.path + "/index"
    finds(t, index + "/$bucket/_", "a", "ab", "b")
    finds(t, index + "/$bucket/another?return_terms=true", "a", "ab", "b")
    finds(t, index + "/%24key/a", "a")
    finds(t, index + "/$key/aa")
    finds(t, index + "/$key/a/ab?return_terms=true", "a", "ab")
    same(t, index, pages(t, index + "/$bucket/_?max_results=2"), [["a", "ab"], ["b"]])


@case("J124", "each bucket of each type has its own indexes")
def j124(t):
    typed = t.bucket(type="plain")
    untyped, other = Bucket(typed.name), t.bucket()
    for bucket, name in (typed, "typed"), (untyped, "untyped"), (other, "other"):
        tag(t, bucket.key(name), f_bin="v")
    for bucket, name in (typed, "typed"), (untyped, "untyped"), (other, "other"):
        finds(t, bucket.path + "/index/f_bin/v", name)
        finds(t, bucket.path + "/index/$bucket/_", name)
    t.get(f"/types/{fresh_name()}{untyped.path}/index/f_bin/v").want(404)


@case("J125", "the index resource is listed, supports the usual Accept headers, and allows only GET and HEAD")
def j125(t):
    bucket = t.bucket()
    tag(t, bucket.key("k"), f_bin="v")
    path = bucket.path + "/index/f_bin/v"
    for accept in "multipart/mixed, application/json, */*;q=0.5", "multipart/mixed, */*;q=0.9":
        response = t.get(path, {"Accept": accept}).want(200, headers={"Content-Type": JSON})
        response.true(from_json(response) == {"keys": ["k"]}, '{"keys":["k"]}')
    t.head(path).want(200, b"")
    t.put(path, "x").want(405)
    t.delete(path).want(405)
    response = t.get("/", {"Accept": "application/json"}).want(200)
    response.true("riak_kv_wm_index" in from_json(response), "riak_kv_wm_index among the resources")


@case("J126", "terms are decoded in the path, and not in the header")
def j126(t):
    bucket = t.bucket()
    for name, term in ("blank", "a b"), ("percent", "a%20b"), ("plus", "a+b"), ("slash", "a/b"):
        tag(t, bucket.key(name), f_bin=term)
    index = bucket.path + "/index/f_bin"
    for segment, name in (
        ("a%20b", "blank"),
        ("a+b", "blank"),
        ("a%2520b", "percent"),
        ("a%2Bb", "plus"),
        ("a%2Fb", "slash"),
    ):
        finds(t, f"{index}/{segment}", name)


@case("J127", "a damaged continuation and a third term are refused")
def j127(t):
    bucket = t.bucket()
    tag(t, bucket.key("k"), f_bin="v")
    index = bucket.path + "/index/f_bin"
    finds(t, index + "/a/z", "k")
    t.get(index + "/a/z?max_results=1&continuation=%21%21%21").want(400)
    t.get(index + "/a/m/z").want(400)


@case("J128", "a deleted key leaves every index immediately")
def j128(t):
    bucket = t.bucket(mult=True)
    for name in "gone", "kept":
        tag(t, bucket.key(name), f_bin="v")
    t.delete(bucket.key("gone") + "?w=all").want(204)
    for query in "/f_bin/v", "/$bucket/_", "/$key/a/z":
        finds(t, bucket.path + "/index" + query, "kept")
