"""K: counters and data types."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

from harness import case, fresh_name, from_json
from rawhttp import PRESENT, shorten

JSON = "application/json"


class Value:
    """One key of a data type. Operations go to the nodes in turn, and wait for all replicas."""

    def __init__(self, t, kind, bucket=None, name="k"):
        self.t, self.kind, self.turn = t, kind, 0
        self.bucket = bucket or t.bucket(type=kind)
        self.path = f"{self.bucket.path}/datatypes/{quote(name, safe='')}"
        self.object = self.bucket.key(name)

    def post(self, op, context=None, query=""):
        """Sends an operation, which is encoded as JSON unless it is already bytes."""
        body = op if isinstance(op, bytes) else json.dumps(op | {"context": context} if context else op)
        self.turn += 1
        response = self.t.post(
            f"{self.path}?w=all{query}", body, type=JSON, node=self.t.nodes[self.turn % len(self.t.nodes)]
        )
        response.request += " " + shorten(body)
        return response

    def do(self, op, context=None):
        self.post(op, context).want(204, b"")

    def shown(self, response, value):
        """Checks the type, the value and the presence of a context, and returns the context."""
        found = from_json(response.want(200, headers={"Content-Type": re.compile("^" + JSON)}))
        context = found.pop("context", None)
        wanted = {"type": self.kind, "value": value}
        # Compare the JSON texts, because 1, 1.0 and True are equal in Python.
        response.true(
            json.dumps(found, sort_keys=True) == json.dumps(wanted, sort_keys=True),
            shorten(wanted, 400),
            shorten(found, 400),
        )
        needed = self.kind in ("set", "map")
        response.true(
            isinstance(context, str) and context if needed else context is None, "a context" if needed else "no context"
        )
        return context

    def has(self, value):
        return self.shown(self.t.get(self.path), value)

    def missing(self):
        response = self.t.get(self.path).want(404, headers={"Content-Type": JSON})
        response.true(
            from_json(response) == {"type": self.kind, "error": "notfound"},
            f'{{"type":"{self.kind}","error":"notfound"}}',
        )

    def invalid(self, op, kind=None):
        self.post(op).want(400).contains(f"Invalid operation on datatype '{kind or self.kind}'")

    def not_present(self, op, name):
        self.post(op).want((409, 412)).contains("not_present", name)


def update(**fields):
    return {"update": fields}


def refused(t, path, name, **props):
    """Checks that the properties are rejected with an error for the named property."""
    response = t.put_props(path, {"props": props}).want(400)
    response.true(name in from_json(response), f"a JSON object that names {name}")


def post_concurrently(t, path, bodies, type=JSON):
    """Runs three clients at once, spread over the nodes. Each client posts bodies(number)."""

    def client(number):
        node = t.nodes[number % len(t.nodes)].clone()
        try:
            for body in bodies(number):
                node.send("POST", path + "?w=all", {"Content-Type": type}, json.dumps(body)).want(204)
        finally:
            node.close()

    with ThreadPoolExecutor(3) as pool:
        for future in [pool.submit(client, number) for number in range(3)]:
            future.result()


@case("K99", "legacy counters need a bucket with allow_mult")
def k99(t):
    bucket = t.bucket(mult=True)
    path = bucket.path + "/counters/k"
    t.get(path).want(404)
    t.post(path, "5").want(204, b"")
    t.post(path + "?returnvalue=true", "-2").want(200, "3")
    t.get(path).want(200, "3", {"Content-Type": re.compile("^text/plain")})
    t.post(path, "x").want(400)
    t.get(path).want(200, "3")
    single = t.bucket(mult=False)
    t.post(single.path + "/counters/k", "5").want(409).contains("Counters require bucket property 'allow_mult=true'")


@case("K100", "a counter can be incremented and decremented")
def k100(t):
    bucket = t.bucket(type="counter")
    path = bucket.path + "/datatypes/k"
    t.post(path, '{"increment":5}', type=JSON).want(204, b"")
    response = t.get(path).want(200, headers={"Content-Type": re.compile("^" + JSON)})
    response.true(from_json(response) == {"type": "counter", "value": 5}, '{"type":"counter","value":5}')
    for op, value in ("3", 8), ("-4", 4), ('"increment"', 5), ('{"decrement":2}', 3):
        response = t.post(path + "?returnbody=true", op, type=JSON).want(200)
        response.true(from_json(response).get("value") == value, f"value {value}")
    t.post(path, '{"increment":5}', type="text/plain").want(406)
    t.post(path, '{"add":"x"}', type=JSON).want(400)
    t.post(path, "{", type=JSON).want(400)
    response = t.get(path).want(200)
    response.true(from_json(response).get("value") == 3, "value 3")


@case("K103", "data types support missing keys, generated keys, deletes and the redirect to legacy counters")
def k103(t):
    bucket = t.bucket(type="set")
    response = t.get(bucket.path + "/datatypes/k").want(404)
    response.true(from_json(response) == {"type": "set", "error": "notfound"}, '{"type":"set","error":"notfound"}')
    place = t.post(bucket.path + "/datatypes", '{"add":"x"}', type=JSON).want(201).get("Location") or ""
    key = place.rpartition("/")[2]
    t.want(re.fullmatch("[0-9A-Za-z]+", key), "a Location ending in the key", place, f"POST {bucket.path}/datatypes")
    response = t.get(f"{bucket.path}/datatypes/{key}").want(200)
    response.true(from_json(response).get("value") == ["x"], 'value ["x"]')
    t.delete(bucket.key(key)).want(204)
    t.get(f"{bucket.path}/datatypes/{key}").want(404)
    plain = t.bucket()
    t.get(f"/types/default{plain.path}/datatypes/k").want(
        301, headers={"Location": re.compile(re.escape(f"{plain.path}/counters/k") + "$")}
    )


@case("K110", "a type and its buckets show the datatype, which cannot be changed")
def k110(t):
    bucket = t.bucket(type="map")
    path = f"/types/{bucket.type}/props"
    refused(t, path, "datatype", datatype="counter")
    refused(t, path, "allow_mult", allow_mult=False)
    t.put_props(path, {"props": {"datatype": "map"}}).want(204)
    for props in from_json(t.get(path).want(200))["props"], t.get_props(bucket):
        t.want(
            props.get("datatype") == "map" and props.get("allow_mult") is True,
            "datatype map, allow_mult true",
            props,
            f"GET {path}",
        )
    t.get(t.bucket(type="plain").path + "/datatypes/k").want(403).contains("is not a supported type")


@case("K111", "a counter accepts every form of its operation, and refuses invalid forms")
def k111(t):
    counter = Value(t, "counter")
    counter.do(0)
    counter.has(0)
    for op, value in ("decrement", -1), ({"increment": -2}, -3), (2**40, 2**40 - 3), ({"decrement": 2**40}, -3):
        counter.do(op)
        counter.has(value)
    for op in 1.5, "5", {}, {"increment": 1, "decrement": 1}:
        counter.invalid(op)
    counter.post(b"").want(400).contains("Couldn't decode JSON")
    counter.has(-3)


@case("K112", "a set returns distinct elements in byte order, with or without a context")
def k112(t):
    items = Value(t, "set")
    items.do({"add_all": ["pear", "apple", "pear"]})
    items.do({"add": "Plum", "add_all": ["apple", "fig"]})
    items.has(["Plum", "apple", "fig", "pear"])
    response = t.get(items.path + "?include_context=false").want(200)
    response.true(set(from_json(response)) == {"type", "value"}, "type and value alone")


@case("K113", "a removal from a set affects only the additions that its context has seen")
def k113(t):
    items = Value(t, "set")
    items.do({"add_all": ["milk", "eggs", "tea"]})
    seen = items.has(["eggs", "milk", "tea"])
    items.do({"add_all": ["milk", "jam"]})
    items.do({"remove_all": ["milk", "eggs", "jam"]}, seen)
    later = items.has(["jam", "milk", "tea"])
    items.do({"remove": "milk"}, later)
    items.has(["jam", "tea"])


@case("K114", "without a context, removing an absent element fails the whole request")
def k114(t):
    items = Value(t, "set")
    items.do({"add_all": ["a", "b"]})
    items.do({"remove": "a"})
    items.has(["b"])
    items.not_present({"add": "c", "remove": "ghost"}, "ghost")
    items.has(["b"])


@case("K115", "with a context, an absent element can be removed, and added later")
def k115(t):
    items = Value(t, "set")
    items.do({"add": "a"})
    seen = items.has(["a"])
    items.do({"remove": "ghost"}, seen)
    items.has(["a"])
    items.do({"add": "ghost"}, seen)
    items.has(["a", "ghost"])


@case("K116", "an addition wins against a removal in the same request, and an empty set still exists")
def k116(t):
    items = Value(t, "set")
    items.do({"add": "x"})
    items.do({"add_all": ["x"], "remove_all": ["x"]}, items.has(["x"]))
    items.do({"remove_all": ["x"], "add_all": ["x"]}, items.has(["x"]))
    items.do({"remove": "x"}, items.has(["x"]))
    items.has([])


@case("K117", "an invalid operation on a set creates no key")
def k117(t):
    items = Value(t, "set")
    for op in (
        {"add": 5},
        {"add": ["a"]},
        {"add_all": "a"},
        {"add_all": ["a", None]},
        {"add": "a", "delete": "b"},
        ["a"],
    ):
        items.invalid(op)
    items.post(b'{"add":"a"').want(400).contains("Couldn't decode JSON")
    items.missing()


@case("K118", "a grow-only set refuses removals")
def k118(t):
    items = Value(t, "gset")
    items.missing()
    items.do({"add_all": ["b", "a"]})
    items.do({"add": "a", "add_all": ["c"]})
    items.invalid({"remove": "a"})
    items.has(["a", "b", "c"])


@case("K119", "HyperLogLog counts distinct elements")
def k119(t):
    users = Value(t, "hll")
    users.missing()
    users.do({"add_all": ["user1", "user2", "foo", "bar"]})
    users.do({"add": "baz", "add_all": ["user1"]})
    users.invalid({"remove": "foo"})
    users.has(5)
    users.do({"add_all": [f"visitor {i}" for i in range(995)]})
    response = t.get(users.path).want(200)
    value = from_json(response).get("value")
    response.true(isinstance(value, int) and 970 <= value <= 1030, "a whole number within 3 % of 1000")


@case("K120", "hll_precision defaults to 14, can be set to 14 again, and cannot be raised")
def k120(t):
    path = f"/types/{t.bucket(type='hll').type}/props"
    t.put_props(path, {"props": {"hll_precision": 14}}).want(204)
    for precision in 15, 3:
        refused(t, path, "hll_precision", hll_precision=precision)
    response = t.get(path).want(200)
    response.true(from_json(response)["props"].get("hll_precision") == 14, "hll_precision 14")


@case("K121", "a map has fields of every type, and fields of different types can share a name")
def k121(t):
    user = Value(t, "map")
    user.do(
        update(
            first_name_register="Ann",
            visits_counter="increment",
            visits_set={"add": "mon"},
            admin_flag="enable",
            home_map=update(city_register={"assign": "Oslo"}),
        )
    )
    user.do(update(visits_counter={"increment": 2}, home_map=update(zip_register="0150")))
    user.has(
        {
            "first_name_register": "Ann",
            "visits_counter": 3,
            "visits_set": ["mon"],
            "admin_flag": True,
            "home_map": {"city_register": "Oslo", "zip_register": "0150"},
        }
    )


@case("K122", "a map applies the removals of a request before its updates")
def k122(t):
    doc = Value(t, "map")
    doc.do(update(n_counter=5, s_set={"add_all": ["x", "y"]}, r_register="r"))
    seen = doc.has({"n_counter": 5, "s_set": ["x", "y"], "r_register": "r"})
    doc.do(update(n_counter=2, s_set={"add": "z"}) | {"remove": ["n_counter", "s_set"]}, seen)
    doc.has({"n_counter": 2, "s_set": ["z"], "r_register": "r"})
    doc.do(update(s_set={"add": "z"}) | {"remove": "s_set"})
    doc.do({"remove": "r_register"})
    seen = doc.has({"n_counter": 2, "s_set": ["z"]})
    doc.not_present({"remove": ["n_counter", "ghost_flag"]}, "ghost")
    doc.has({"n_counter": 2, "s_set": ["z"]})
    doc.do({"remove": ["n_counter", "s_set", "ghost_flag"]}, seen)
    doc.has({})


@case("K123", "a removed field keeps the updates that the removal has not seen")
def k123(t):
    doc = Value(t, "map")
    doc.do(update(s_set={"add_all": ["a", "b"]}, r_register="old", idle_register="old"))
    seen = doc.has({"s_set": ["a", "b"], "r_register": "old", "idle_register": "old"})
    doc.do(update(s_set={"add": "c"}, r_register="new"))
    doc.do({"remove": ["s_set", "r_register", "idle_register"]}, seen)
    doc.has({"s_set": ["c"], "r_register": "new"})


@case("K124", "enabling a flag wins against a concurrent disable, and a register keeps its last value")
def k124(t):
    doc = Value(t, "map")
    doc.do(update(f_flag="enable", off_flag="disable", r_register="zz"))
    seen = doc.has({"f_flag": True, "off_flag": False, "r_register": "zz"})
    doc.do(update(f_flag="enable", r_register="mm"))
    doc.do(update(f_flag="disable", r_register="aa"), seen)
    seen = doc.has({"f_flag": True, "off_flag": False, "r_register": "aa"})
    doc.do(update(f_flag="disable"), seen)
    doc.has({"f_flag": False, "off_flag": False, "r_register": "aa"})


@case("K125", "one invalid field fails the whole update of a map")
def k125(t):
    doc = Value(t, "map")
    doc.do(update(n_counter=1))
    doc.invalid(update(n_counter=1, r_register=5), "register")
    doc.invalid(update(n_counter=1, f_flag=True), "flag")
    doc.invalid(update(n_counter=1, m_map=update(s_set={"add": 1})), "set")
    doc.invalid({"add": "n_counter"})
    doc.post(update(n_counter=1, n_list=1)).want(400).contains("Invalid map field name 'n_list'")
    doc.post({"remove": ["n"]}).want(400).contains("Invalid map field name 'n'")
    doc.has({"n_counter": 1})


@case("K126", "data types validate parameters and methods")
def k126(t):
    items = Value(t, "set")
    items.shown(items.post({"add": "a"}, query="&returnbody=true&return_body=true&timeout=5000"), ["a"])
    t.post(items.path + "?w=all", '{"add":"b"}', type=JSON + "; charset=utf-8").want(204)
    items.post({"add": "c"}, query="&returnbody=yes").want(400).contains(
        "returnbody query parameter must be true or false"
    )
    items.post({"add": "c"}, query="&timeout=-1").want(400).contains("timeout query parameter must be an integer")
    t.post(items.path + "?w=99", '{"add":"c"}', type=JSON).want(400)
    t.get(items.path + "?r=most").want(400).contains("r query parameter must be an integer")
    t.put(items.path, '{"add":"c"}', type=JSON).want(405)
    t.delete(items.path).want(405)
    t.head(items.path).want(200, b"")
    items.shown(t.get(items.path + "?r=all", {"Accept": "multipart/mixed, */*;q=0.9"}), ["a", "b"])


@case("K127", "a counter can be read, listed and deleted as an object, and then restarts at zero")
def k127(t):
    counter = Value(t, "counter")
    for _ in range(3):
        counter.do(4)
    t.get(counter.object).want(200, headers={"Content-Type": "application/riak_counter", "X-Riak-Vclock": PRESENT})
    t.want((got := t.listed(counter.bucket)) == ["k"], "['k']", got, "the list of keys")
    t.delete(counter.object + "?w=all").want(204)
    counter.missing()
    t.get(counter.object).want(404)
    counter.do(1)
    counter.has(1)


@case("K128", "concurrent additions on all nodes are kept, and create no siblings")
def k128(t):
    items = Value(t, "set")
    post_concurrently(t, items.path, lambda number: [{"add": f"{number}-{i}"} for i in range(10)])
    for node in t.nodes:
        items.shown(t.get(items.path, node=node), [f"{number}-{i}" for number in range(3) for i in range(10)])
    t.get(items.object).want(200, headers={"Content-Type": "application/riak_set"})


@case("K129", "legacy counters are a listed resource, and accept any Content-Type but only integers")
def k129(t):
    path = t.bucket(mult=True).path + "/counters/k"
    t.post(path + "?w=all", "+5", type=None).want(204)
    t.post(path + "?w=all&returnvalue=yes", "-7", type="application/x-www-form-urlencoded").want(204, b"")
    for body in "", "1.5", "1 2":
        t.post(path, body).want(400)
    t.put(path, "1").want(405)
    t.get(path, {"Accept": "multipart/mixed, application/json;q=0.7, */*;q=0.5"}).want(200, "-2")
    response = t.get("/", {"Accept": JSON}).want(200)
    response.true(
        {"riak_kv_wm_counter", "riak_kv_wm_crdt"} <= set(from_json(response)),
        "riak_kv_wm_counter and riak_kv_wm_crdt among the resources",
    )


@case("K130", "a context that is malformed or belongs to another key is refused")
def k130(t):
    items = Value(t, "set")
    other = Value(t, "set", items.bucket, "other")
    for value in items, other:
        value.do({"add": "a"})
    for context in "!!", "AAAA", 5, other.has(["a"]):
        items.post({"add": "b", "remove": "a"}, context).want(400)
    items.has(["a"])


@case("K131", "a bucket type with invalid data type properties is not created")
def k131(t):
    t.type("set")  # A valid type can be created.
    path = f"/types/{fresh_name()}/props"
    refused(t, path, "datatype", datatype="list")
    refused(t, path, "allow_mult", datatype="set", allow_mult=False)
    refused(t, path, "hll_precision", datatype="hll", hll_precision=17)
    t.get(path).want(404)
