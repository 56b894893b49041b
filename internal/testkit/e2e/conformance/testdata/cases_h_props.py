"""H: properties of buckets and of bucket types."""

import re

from harness import case, from_json

DEFAULTS = {
    "n_val": 3,
    "last_write_wins": False,
    "r": "quorum",
    "w": "quorum",
    "dw": "quorum",
    "rw": "quorum",
    "pr": 0,
    "pw": 0,
    "node_confirms": 0,
    "basic_quorum": False,
    "notfound_ok": True,
    "precommit": [],
    "postcommit": [],
    "old_vclock": 86400,
    "young_vclock": 20,
    "big_vclock": 50,
    "small_vclock": 50,
    "chash_keyfun": {"mod": "riak_core_util", "fun": "chash_std_keyfun"},
    "linkfun": {"mod": "riak_kv_wm_link_walker", "fun": "mapreduce_linkfun"},
}


def await_exact_props(t, bucket, wanted):
    def check(node):
        got = t.get_props(bucket, node)
        t.want(got == wanted, wanted, got, f"GET {bucket.props} on {node.base}")

    t.wait_on_all(check)


@case("H83", "a new bucket has the default properties")
def h83(t):
    bucket = t.bucket()
    wanted = DEFAULTS | {"name": bucket.name, "allow_mult": True}
    response = t.get(bucket.props).want(200, headers={"Content-Type": re.compile("^application/json")})
    props = from_json(response)["props"]
    for name, value in wanted.items():
        response.true(props.get(name) == value, f"{name} {value!r}", repr(props.get(name, "nothing")))
    for name in "dvv_enabled", "sync_on_write":
        response.true(name in props, f"a property {name}", str(sorted(props)))


@case("H83a", "a bucket of a type keeps siblings by default")
def h83a(t):
    bucket = t.bucket(type="plain")
    props = t.get_props(bucket)
    t.want(props.get("allow_mult") is True, "allow_mult true", props.get("allow_mult"), f"GET {bucket.props}")
    t.want(props.get("name") == bucket.name, f"name {bucket.name}", props.get("name"), f"GET {bucket.props}")


@case("H84", "PUT changes properties on every node, and DELETE resets them")
def h84(t):
    bucket = t.bucket()
    before = t.get_props(bucket)
    t.put_props(bucket.props, {"props": {"n_val": 5, "r": "one", "pw": 2}}).want(204, b"")
    wanted = before | {"n_val": 5, "r": "one", "pw": 2}
    await_exact_props(t, bucket, wanted)
    t.delete(bucket.props).want(204)
    await_exact_props(t, bucket, before)
    t.delete(bucket.props).want(204)


@case("H85", "malformed properties are refused")
def h85(t):
    bucket = t.bucket()
    for body in "{}", "[]", "nope", '{"props":1}':
        t.put_props(bucket.props, body).want(400).contains(
            "bucket PUT must be a JSON object of the form:", '{"props":{...bucket properties...}}'
        )
    body = '{"props":{"r":"one"}}'
    t.put(bucket.props, body, type="text/plain").want(415)
    t.put(bucket.props, body, type=None).want(415)
    t.want(t.get_props(bucket)["r"] == "quorum", "r unchanged", t.get_props(bucket)["r"], bucket.props)


@case("H87", "a bucket inherits the properties of its type")
def h87(t):
    type_ = t.type("plain")
    path = f"/types/{type_}/props"
    bucket, own = t.bucket(type="plain"), t.bucket(type="plain", pw=1)
    before = from_json(t.get(path).want(200))["props"]
    try:
        t.put_props(path, {"props": {"pw": 2}}).want(204)
        t.await_props(bucket, pw=2)
        t.await_props(own, pw=1)
        t.put_props(path, {"props": {"datatype": "counter"}}).want(400)
        t.put_props(path, {"props": {"consistent": True}}).want(400)
    finally:
        t.put_props(path, {"props": {"pw": before["pw"]}})
    t.await_props(bucket, pw=before["pw"])


@case("H87a", "allow_mult and n_val take effect")
def h87a(t):
    bucket = t.bucket(mult=True)
    key = bucket.key()
    t.stored(key, "a")
    t.stored(key, "b")
    t.values_are(key, "a", "b")
    bucket = t.bucket(mult=True)  # A PUT can change n_val only in an empty bucket.
    t.set_props(bucket, n_val=1)
    key = bucket.key()
    t.put(key + "?w=2", "x").want(400).contains("invalid for bucket n value of 1")
    t.put(key + "?w=1", "x").want(204)
    t.get(key + "?r=2").want(400).contains("invalid for bucket n value of 1")
    t.get(key).want(200, "x")
