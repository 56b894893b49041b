"""D: conditional requests."""

from harness import case, format_date, http_date
from rawhttp import ABSENT

DAY = 86400


@case("D54", "GET supports If-None-Match")
def d54(t):
    key = t.key()
    t.stored(key, "x")
    etag = t.get(key).want(200).etag
    t.get(key, {"If-None-Match": etag}).want(304, b"", {"ETag": etag, "Content-Type": ABSENT})
    t.get(key, {"If-None-Match": '"other"'}).want(200, "x")
    t.get(key, {"If-None-Match": f'"other", {etag}'}).want(304, b"")
    t.get(key, {"If-None-Match": "*"}).want(304, b"")
    t.head(key, {"If-None-Match": etag}).want(304, b"")


@case("D56", "GET supports If-Match and If-Unmodified-Since")
def d56(t):
    key = t.key()
    t.get(key, {"If-Match": "*"}).want(404)
    t.get(key, {"If-Match": '"other"'}).want(404)
    t.stored(key, "x")
    response = t.get(key).want(200)
    t.get(key, {"If-Match": '"other"'}).want(412)
    t.get(key, {"If-Match": response.etag}).want(200, "x")
    t.get(key, {"If-Match": "*"}).want(200, "x")
    date = http_date(response, "Last-Modified")
    t.get(key, {"If-Unmodified-Since": format_date(date - DAY)}).want(412)
    t.get(key, {"If-Unmodified-Since": format_date(date)}).want(200, "x")


@case("D57", "PUT with If-None-Match: * never replaces a value")
def d57(t):
    key = t.key()
    t.put(key, "first", {"If-None-Match": "*"}).want(204)
    t.put(key, "second", {"If-None-Match": "*"}).want(412)
    t.get(key).want(200, "first")
    t.delete(key).want(204)
    t.put(key, "third", {"If-None-Match": "*"}).want(204)
    t.get(key, {"Accept": "*/*"}).want((200, 300))


@case("D58", "PUT with If-Match replaces only the version that was read")
def d58(t):
    key = t.key(mult=False)
    t.put(key, "x", {"If-Match": '"other"'}).want(412)
    t.put(key, "x", {"If-Match": "*"}).want(412)
    t.get(key).want(404)
    t.stored(key, "one")
    etag = t.get(key).want(200).etag
    t.put(key, "two", {"If-Match": etag}).want(204)
    t.put(key, "three", {"If-Match": etag}).want(412)
    t.get(key).want(200, "two")


@case("D60", "PUT supports X-Riak-If-Not-Modified")
def d60(t):
    key = t.key(mult=True)
    t.stored(key, "one")
    old = t.get(key).want(200, "one").clock
    t.put(key, "none", {"X-Riak-If-Not-Modified": old}, clock=old).want(204)
    t.put(key, "two", {"X-Riak-If-Not-Modified": old}, clock=old).want(409)
    current = t.get(key).want(200, "none").clock
    t.put(t.key(mult=True), "x", {"X-Riak-If-Not-Modified": current}).want(409)
    t.delete(key).want(204)
    t.put(key, "x", {"X-Riak-If-Not-Modified": t.get(key).want(404).clock}).want(409)
    key = t.key(mult=True)
    t.stored(key, "one")
    t.post(key, "two", {"X-Riak-If-Not-Modified": old}, clock=t.get(key).clock).want(204)
    t.get(key).want(200, "two")


@case("D62", "DELETE supports If-Match")
def d62(t):
    key = t.key()
    t.stored(key, "x")
    etag = t.get(key).want(200).etag
    t.delete(key, {"If-Match": '"other"'}).want(412)
    t.get(key).want(200, "x")
    t.delete(key, {"If-Match": etag}).want(204)
    t.get(key).want(404)
