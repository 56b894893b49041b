"""What the blocking client and the asyncio client have in common."""

import math
import re
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any

from ._bucket import Bucket
from ._datatypes import Counter, Map, RiakCounter, Set
from ._endpoint import TLS, Endpoint
from ._entry import Codec, V
from ._lease import Acquisition, Lease
from ._lock import acquire
from ._pages import Listing, list_request
from ._prober import Prober
from ._protocol import Duration, ImpliedRule, Lifetime, Option, escape, to_seconds, type_path, unescape
from ._runtime import Runtime
from ._session import TokenStore
from ._transport import Transport


def _bucket_path(bucket_type: str, name: str) -> str:
    return f"{type_path(bucket_type)}/buckets/{escape(name)}"


class Store:
    """The methods that a client and a session have in common."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def bucket(
        self,
        /,
        name: str,
        *,
        type: str | None = None,
        merge: Callable[[list[V]], V] | None = None,
        encode: Callable[[V], Any] | None = None,
        decode: Callable[[Any], V] | None = None,
        **options: Option,
    ) -> Bucket[V]:
        """Return a bucket, without a request. Its type is "default" unless you name another.

        `merge` combines a list of siblings into one value, and must not depend on their order. `encode` turns a value
        of yours into bytes, a str or anything that JSON can express, and `decode` turns that back. The options are
        request parameters of the HTTP API, such as r=1, w="all" or consistency="quorum".
        """
        if merge and type != "consistent":  # Otherwise the node would hide identical siblings, or apply its own rule.
            options.setdefault("resolve", ImpliedRule("siblings"))

        path = _bucket_path("default" if type is None else type, name)
        return Bucket(self._transport, path, Codec(merge, encode, decode), options, has_type=type is not None)

    def buckets(
        self,
        prefix: str = "",
        *,
        type: str = "default",
        start: str = "",
        limit: int | None = None,
        partial: bool = False,
        deadline: Duration | None = None,
    ) -> Listing[str]:
        """Iterate over the names of the buckets that have a key. `partial` works as in `Bucket.keys`."""
        request = list_request(type_path(type), "buckets", prefix, start, partial)
        return Listing(self._transport, request, "buckets", unescape, limit, deadline)

    def counter(
        self, /, bucket: str, key: str, *, type: str | None = None, ttl: Lifetime | None = None, **options: Option
    ) -> Counter:
        """Return a counter, without a request. With `ttl`, each update sets the expiry time. "never" clears it.

        The counter is in the bucket type "counters" unless you name another. The type "default" has Riak's counters.
        """
        default_path = _bucket_path("default", bucket)
        if type == "default":
            return RiakCounter(self._transport, default_path, key, ttl, options)

        path = _bucket_path("counters" if type is None else type, bucket)
        counter = Counter(self._transport, path, key, ttl, options)
        if type is None:
            counter._riak_bucket_path = default_path
        return counter

    def set(
        self, /, bucket: str, key: str, *, type: str = "sets", ttl: Lifetime | None = None, **options: Option
    ) -> Set:
        """Return a set, without a request. With `ttl`, each update sets the expiry time. "never" clears it."""
        return Set(self._transport, _bucket_path(type, bucket), key, ttl, options)

    def map(
        self, /, bucket: str, key: str, *, type: str = "maps", ttl: Lifetime | None = None, **options: Option
    ) -> Map:
        """Return a map, without a request. With `ttl`, each update sets the expiry time. "never" clears it."""
        return Map(self._transport, _bucket_path(type, bucket), key, ttl, options)

    def lock(
        self,
        bucket: str,
        key: str,
        *,
        type: str = "consistent",
        ttl: Duration = 30,
        wait: Duration = math.inf,
        deadline: Duration | None = None,
    ) -> Acquisition:
        """Acquire a lock, and return its lease for use in `with` or `async with`. Locks are not reentrant.

        The call raises LockedError if another client still holds the lock after `wait`. If the holder crashes, the
        lock expires after `ttl`. Unlike `wait`, `deadline` also limits the requests of the acquisition. Undoing a
        failed acquisition may take one more second.
        """

        async def lock() -> Lease:
            transport = self._transport.within(deadline)
            claim = await acquire(transport, _bucket_path(type, bucket), key, to_seconds(ttl), to_seconds(wait))
            return Lease(self._transport, claim)

        return Acquisition(lock())


class Session(Store):
    """A view of a client that reads its own writes, and never reads an older state of a key than it has read before.

    A session remembers its latest 10,000 keys, each for five minutes. Lists, queries and feeds are not covered.
    """

    def __init__(self, transport: Transport, exported: str) -> None:
        self._tokens = TokenStore(exported)
        super().__init__(replace(transport, session=self._tokens))

    def export(self) -> str:
        """Return the session as a string for a cookie. The string grows with the number of keys, and reveals them."""
        return self._tokens.export()


def new_transport(
    runtime: Runtime,
    endpoints: str | Iterable[str],
    token: str | None,
    allow_insecure_token: bool,
    tls: TLS | None,
    timeout: Duration,
    retries: int,
    on_warning: Callable[[str], None],
) -> Transport:
    """Validate and apply the arguments of a client."""
    urls = endpoints.split(",") if isinstance(endpoints, str) else list(endpoints)
    if not urls:
        raise ValueError("the client needs at least one endpoint")
    if not 0 < to_seconds(timeout) < math.inf:
        raise ValueError(f"the timeout must be positive and finite, not {timeout}")
    if retries < 0:
        raise ValueError(f"the number of retries must not be negative, but is {retries}")
    if token is not None:
        token = token.strip()  # A token file ends with a newline.
        if not re.fullmatch(r"[!-~]+", token):
            raise ValueError("the token is empty or has invalid characters")
    pools = [Endpoint(runtime, url.strip(), tls) for url in urls]
    exposed = [pool.url for pool in pools if not pool.is_private]
    if token and exposed and allow_insecure_token is not True:  # A setting such as "false" must not count.
        raise ValueError(
            f"the token would be sent unencrypted to {', '.join(exposed)}; "
            "use https, or pass allow_insecure_token=True if something else protects the connection"
        )
    return Transport(runtime, pools, Prober(runtime, pools, token), token, to_seconds(timeout), retries, on_warning)
