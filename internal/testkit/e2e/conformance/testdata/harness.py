"""The list of cases, and the requests and checks that the cases share."""

import json
import re
import time
import uuid
from email.utils import parsedate_to_datetime
from functools import partial
from urllib.parse import quote

from rawhttp import TIMEOUT, CheckError, Node, shorten, to_bytes

CASES = {}  # the title and the function of each case, by id
TEXT = "text/plain"
MULTIPART = {"Accept": "multipart/mixed"}
ANY_FORM = {"Accept": "multipart/mixed, */*;q=0.5"}
UNSET = object()
HTTP_DATE = re.compile(r"^(Mon|Tue|Wed|Thu|Fri|Sat|Sun), \d\d [A-Z][a-z][a-z] \d{4} \d\d:\d\d:\d\d GMT$")
MULT = {None: {}, False: {"allow_mult": False}, True: {"allow_mult": True, "dvv_enabled": True}}


def case(case_id, title):
    """Registers a function as a case."""

    def register(function):
        if case_id in CASES:
            raise ValueError(f"two cases have the id {case_id}")
        CASES[case_id] = (title, function)
        return function

    return register


class Part:
    """One sibling in a multipart body."""

    def __init__(self, raw):
        head, _, self.body = raw.partition(b"\r\n\r\n")
        self.headers = [tuple(line.split(": ", 1)) for line in head.decode("latin-1").split("\r\n") if line]

    def get(self, name):
        values = [h[1] for h in self.headers if h[0].lower() == name.lower() and len(h) == 2]
        return ", ".join(values) if values else None


def parts(response):
    """Checks the framing of a multipart/mixed response, and returns its parts."""
    match = re.match(r'multipart/mixed; ?boundary="?([^";]+)"?$', response.get("Content-Type") or "")
    response.true(match, "Content-Type multipart/mixed with a boundary", response.get("Content-Type"))
    cut = b"\r\n--" + match[1].encode()
    pieces = (b"\r\n" + response.body if response.body.startswith(b"--") else response.body).split(cut)
    response.true(len(pieces) > 1 and pieces[-1].strip() == b"--", "a multipart body that ends with --BOUNDARY--")
    for piece in pieces[1:-1]:
        response.true(piece.startswith(b"\r\n"), "a line end after each boundary", shorten(piece))
    return [Part(piece[2:]) for piece in pieces[1:-1]]


def from_json(response):
    try:
        value = json.loads(response.body)
    except ValueError:
        value = UNSET
    response.true(value is not UNSET, "a JSON body")
    return value


def json_stream(response, data=None):
    """Decodes a body of concatenated JSON objects."""
    text = (response.body if data is None else data).decode()
    found, at, decoder = [], 0, json.JSONDecoder()
    try:
        while at < len(text):
            value, at = decoder.raw_decode(text, at)
            found.append(value)
            while at < len(text) and text[at].isspace():
                at += 1
    except ValueError:
        response.true(False, "a concatenation of JSON objects", shorten(text[at:]))
    response.true(found, "at least one JSON object")
    return found


def http_date(response, name):
    response.want_header(name, HTTP_DATE)
    return parsedate_to_datetime(response.get(name)).timestamp()


def format_date(timestamp):
    return time.strftime("%a, %d %b %Y %H:%M:%S GMT", time.gmtime(timestamp))


def vtags(response):
    """Returns the vtags in a plain-text list of siblings."""
    lines = response.text.split("\n")
    response.true(lines[0] == "Siblings:" and lines[-1] == "", "'Siblings:' and one vtag per line")
    response.true(all(re.fullmatch(r'[^\s"]+', tag) for tag in lines[1:-1]), "vtags without quotes or spaces")
    return lines[1:-1]


def fresh_name():
    return f"conf-{uuid.uuid4().hex[:12]}"


class Bucket:
    def __init__(self, name, type=None):
        self.name, self.type = name, type
        self.root = f"/types/{type}/buckets" if type else "/buckets"
        self.path = f"{self.root}/{quote(name, safe='')}"
        self.keys = self.path + "/keys"
        self.props = self.path + "/props"

    def key(self, name=None):
        """Returns the percent-encoded path of the named key, or of a new key."""
        return f"{self.keys}/{quote(name, safe='') if name else 'k' + uuid.uuid4().hex[:10]}"


class Context:
    """The argument of every case. It sends requests, creates buckets and counts the checks."""

    def __init__(self, nodes, home, shared):
        self.checks = 0
        self.nodes = [Node(base, self._count_check) for base in nodes]
        self.home = self.nodes[home % len(nodes)]
        self._shared = shared

    def _count_check(self):
        self.checks += 1

    def close(self):
        for node in self.nodes:
            node.close()

    # A request goes to the case's home node unless the caller names another node.

    def get(self, path, headers=(), node=None):
        return (node or self.home).send("GET", path, headers)

    def head(self, path, headers=(), node=None):
        return (node or self.home).send("HEAD", path, headers)

    def delete(self, path, headers=(), node=None):
        return (node or self.home).send("DELETE", path, headers)

    def put(self, path, body=b"", headers=(), type=TEXT, clock=None, node=None, method="PUT", chunked=False):
        headers = dict(headers)
        if type is not None:
            headers["Content-Type"] = type
        if clock is not None:
            headers["X-Riak-Vclock"] = clock
        return (node or self.home).send(method, path, headers, body, chunked)

    def post(self, path, body=b"", headers=(), **more):
        return self.put(path, body, headers, method="POST", **more)

    def stored(self, path, body, headers=(), **more):
        """Sends a PUT that must return 204."""
        return self.put(path, body, headers, **more).want(204)

    def update(self, path, body, **more):
        """Reads a key's vector clock, writes with that clock, and returns the clock."""
        clock = self.get(path).clock
        self.stored(path, body, clock=clock, **more)
        return clock

    def siblings(self, path, node=None):
        """Reads a key, and returns the response and the sorted values. A missing key has no values."""
        response = self.get(path, ANY_FORM, node=node).want((200, 300, 404))
        if response.status == 300:
            return response, sorted(part.body for part in parts(response))
        return response, [response.body] if response.status == 200 else []

    def values_are(self, path, *values, node=None):
        """Reads a key, checks all its values, and returns the response."""
        response, got = self.siblings(path, node)
        wanted = sorted(map(to_bytes, values))
        return response.true(got == wanted, f"the values {shorten(wanted)}", f"{response.status} {shorten(got)}")

    def want(self, condition, expected, got, about=""):
        """Checks a condition that does not concern a single response."""
        self._count_check()
        if not condition:
            raise CheckError(f"{about or 'result'} | expected {expected} | got {got}")

    def wait(self, check):
        """Repeats a check until it passes. After the timeout, raises the last failure."""
        end = time.monotonic() + TIMEOUT
        while True:
            try:
                return check()
            except CheckError:
                if time.monotonic() > end:
                    raise
            time.sleep(0.1)

    def wait_on_all(self, check):
        """Waits until check(node) passes for every node."""
        for node in self.nodes:
            self.wait(partial(check, node))

    def bucket(self, mult=None, type=None, name=None, **props):
        """Returns a new bucket. Unless mult is None, it sets allow_mult."""
        bucket = Bucket(name or fresh_name(), self.type(type) if type else None)
        props |= MULT[mult]
        if props:
            self.set_props(bucket, **props)
        return bucket

    def set_props(self, bucket, **props):
        """Sets properties, and waits until every node has them."""
        self.put_props(bucket.props, {"props": props}).want(204)
        self.await_props(bucket, **props)

    def put_props(self, path, value, type="application/json", node=None):
        return self.put(path, value if isinstance(value, (str, bytes)) else json.dumps(value), type=type, node=node)

    def get_props(self, bucket, node=None):
        props = from_json(self.get(bucket.props, node=node).want(200))
        self.want(
            isinstance(props, dict) and isinstance(props.get("props"), dict),
            '{"props":{...}}',
            props,
            f"GET {bucket.props}",
        )
        return props["props"]

    def await_props(self, bucket, **props):
        def check(node):
            got = self.get_props(bucket, node)
            got = {name: got.get(name) for name in props}
            self.want(got == props, f"{props} on {node.base}", got, f"GET {bucket.props}")

        self.wait_on_all(check)

    def key(self, mult=None):
        """Returns the path of a new key. All cases with the same value of mult share one bucket."""
        if mult not in self._shared:
            self._shared[mult] = self.bucket(mult)
        return self._shared[mult].key()

    def type(self, kind):
        """Returns the name of the bucket type for a data type or for "plain", and creates the type if necessary."""
        name = "conf_" + kind
        path = f"/types/{name}/props"
        if self.get(path).status != 200:
            self.put_props(path, {"props": {} if kind == "plain" else {"datatype": kind}}).want(204)
        self.wait_on_all(lambda node: self.get(path, node=node).want(200))
        return name

    def listed(self, bucket, node=None):
        """Lists the keys of a bucket."""
        response = self.get(bucket.keys + "?keys=true", node=node).want(200)
        value = from_json(response)
        response.true(isinstance(value, dict) and isinstance(value.get("keys"), list), '{"keys":[...]}')
        return value["keys"]
