"""What the blocking client and the asyncio client have in common."""

import math
import re
from collections.abc import AsyncIterator, Callable, Iterable
from dataclasses import replace

from ._bucket import Bucket
from ._datatypes import Counter, Map, Set
from ._endpoint import TLS, Endpoint
from ._entry import Merge
from ._lease import Acquisition, Lease
from ._lock import acquire
from ._pages import PAGE_SIZE, Pages
from ._prober import Prober
from ._protocol import Duration, Lifetime, Option, Options, escape, to_seconds, type_path, unescape
from ._runtime import Runtime
from ._session import TokenStore
from ._transport import Transport


def _bucket_path(bucket_type: str, name: str) -> str:
    return f"{type_path(bucket_type)}/buckets/{escape(name)}"


class Store:
    """The methods that a client and a session have in common."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    def bucket(self, /, name: str, *, type: str = "default", merge: Merge | None = None, **options: Option) -> Bucket:
        """Return a bucket, without a request.

        `merge` combines a list of siblings into one value, and must not depend on their order. The options are
        request parameters of the HTTP API, such as r=1, w="all" or consistency="quorum".
        """
        return Bucket(self._transport, _bucket_path(type, name), merge, options)

    def buckets(self, prefix: str = "", *, type: str = "default") -> AsyncIterator[str]:
        """Iterate over the names of the buckets that have a key."""
        query: Options = {"buckets": True, "prefix": prefix, "limit": PAGE_SIZE}
        return Pages(self._transport, f"{type_path(type)}/buckets", query, "buckets", unescape)

    def counter(
        self, /, bucket: str, key: str, *, type: str = "counters", ttl: Lifetime | None = None, **options: Option
    ) -> Counter:
        """Return a counter, without a request. With `ttl`, each update sets the expiry time. "never" clears it."""
        return Counter(self._transport, _bucket_path(type, bucket), key, ttl, options)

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
        self, bucket: str, key: str, *, type: str = "consistent", ttl: Duration = 30, wait: Duration = math.inf
    ) -> Acquisition:
        """Acquire a lock, and return its lease for use in `with` or `async with`. Locks are not reentrant.

        The call raises LockedError if another client still holds the lock after `wait`. If the holder crashes, the
        lock expires after `ttl`.
        """

        async def lock() -> Lease:
            claim = await acquire(self._transport, _bucket_path(type, bucket), key, to_seconds(ttl), to_seconds(wait))
            return Lease(self._transport.runtime, claim)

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
    if token and (exposed := [pool.url for pool in pools if not pool.is_private]):
        on_warning(f"The token travels unencrypted to {', '.join(exposed)}, so others may read it. Use https.")
    return Transport(runtime, pools, Prober(runtime, pools, token), token, to_seconds(timeout), retries, on_warning)
