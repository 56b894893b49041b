"""The blocking interface. Each class runs the coroutines of the class with the same name in cartwheel.asyncio."""

import inspect
from collections.abc import Callable, Coroutine, Generator, Iterable, Iterator
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

from . import _batch, _bucket, _client, _datatypes, _feed, _lease, _pages
from ._abandonment import observe_abandonment
from ._endpoint import TLS
from ._entry import Entry, V
from ._feed import Cursor
from ._pages import Page
from ._protocol import Duration
from ._runtime import BlockingRuntime, T, run
from ._transport import DEFAULT_TIMEOUT, logger

_Inner = TypeVar("_Inner", covariant=True)
_Result = TypeVar("_Result")
_P = ParamSpec("_P")


class _Wrapper(Generic[_Inner]):
    def __init__(self, inner: _Inner) -> None:
        self._inner = inner


def _describe(call: Any, method: Any, result_type: object) -> None:
    """With functools.wraps, Mock(spec=Bucket) would find the coroutine, and create an AsyncMock."""
    call.__name__, call.__qualname__, call.__doc__ = method.__name__, method.__qualname__, method.__doc__
    call.__annotations__ = {**method.__annotations__, "return": result_type}
    call.__signature__ = inspect.signature(method).replace(return_annotation=result_type)


def _converted(
    method: Callable[Concatenate[Any, _P], T], convert: Callable[[T], _Result]
) -> Callable[Concatenate[Any, _P], _Result]:
    """Return a method with the same arguments and documentation, which converts the result of the inner object."""

    def call(self: _Wrapper[Any], /, *args: _P.args, **kwargs: _P.kwargs) -> _Result:
        return convert(method(self._inner, *args, **kwargs))

    if inspect.iscoroutinefunction(method):
        _describe(call, method, method.__annotations__["return"])
    else:
        _describe(call, method, convert if isinstance(convert, type) else convert.__annotations__["return"])
    return call


def _blocking(method: Callable[Concatenate[Any, _P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, _P], T]:
    return _converted(method, run)


def _chaining(method: Callable[Concatenate[Any, _P], _batch.Batch[V]]) -> "Callable[Concatenate[Any, _P], Batch[V]]":
    def call(self: "Batch[V]", /, *args: _P.args, **kwargs: _P.kwargs) -> "Batch[V]":
        method(self._inner, *args, **kwargs)
        return self

    _describe(call, method, "Batch")
    return call


class Batch(_Wrapper[_batch.Batch[V]]):
    __doc__ = _batch.Batch.__doc__

    def __len__(self) -> int:
        return len(self._inner)

    get = _chaining(_batch.Batch[V].get)
    put = _chaining(_batch.Batch[V].put)
    delete = _chaining(_batch.Batch[V].delete)
    increment = _chaining(_batch.Batch[V].increment)
    apply = _chaining(_batch.Batch[V].apply)
    execute = _blocking(_batch.Batch.execute)


class Listing(_Wrapper[_pages.Listing[T]], Iterator[T]):
    __doc__ = _pages.Listing.__doc__

    def __next__(self) -> T:
        if self._inner._has_results or run(self._inner._fill()):
            return self._inner._take()
        raise StopIteration

    def page(self, continuation: str | None = None, *, deadline: Duration | None = None) -> Page[T]:
        return run(self._inner.page(continuation, deadline=deadline))

    page.__doc__ = _pages.Listing.page.__doc__


class Feed(_Wrapper[_feed.Feed[V]], Generator[Entry[V] | Cursor, None, None]):
    """The generator that `Bucket.watch` returns."""

    def send(self, value: None) -> Entry[V] | Cursor:
        try:
            return run(self._inner.__anext__())
        except StopAsyncIteration:
            raise StopIteration from None

    def throw(self, *error: Any) -> Entry[V] | Cursor:
        self.close()
        finished: Generator[Cursor, None, None] = (cursor for cursor in list[Cursor]())
        return finished.throw(*error)

    def close(self) -> None:
        """End the iteration. Another thread or a signal handler may call this while the feed waits."""
        self._inner.close()


class _Named(_Wrapper[_Inner]):
    def __repr__(self) -> str:
        return repr(self._inner)


class Bucket(_Named[_bucket.Bucket[V]]):
    __doc__ = _bucket.Bucket.__doc__

    def __contains__(self, key: str) -> bool:
        return self.fetch(key).exists

    get = _blocking(_bucket.Bucket[V].get)
    fetch = _blocking(_bucket.Bucket[V].fetch)
    put = _blocking(_bucket.Bucket[V].put)
    delete = _blocking(_bucket.Bucket.delete)
    update = _blocking(_bucket.Bucket[V].update)
    batch = _converted(_bucket.Bucket[V].batch, Batch)
    keys = _converted(_bucket.Bucket.keys, Listing)
    entries = _converted(_bucket.Bucket[V].entries, Listing)
    count = _blocking(_bucket.Bucket.count)
    query = _converted(_bucket.Bucket[V].query, Listing)
    query_keys = _converted(_bucket.Bucket.query_keys, Listing)
    watch = _converted(_bucket.Bucket[V].watch, Feed)
    properties = _blocking(_bucket.Bucket.properties)
    set_properties = _blocking(_bucket.Bucket.set_properties)
    declare_index = _blocking(_bucket.Bucket.declare_index)
    drop_index = _blocking(_bucket.Bucket.drop_index)


class Counter(_Named[_datatypes.Counter]):
    __doc__ = _datatypes.Counter.__doc__

    get = _blocking(_datatypes.Counter.get)
    increment = _blocking(_datatypes.Counter.increment)
    delete = _blocking(_datatypes.Counter.delete)


class Set(_Named[_datatypes.Set]):
    __doc__ = _datatypes.Set.__doc__

    def __contains__(self, element: str) -> bool:
        return element in self.get()

    get = _blocking(_datatypes.Set.get)
    add = _blocking(_datatypes.Set.add)
    remove = _blocking(_datatypes.Set.remove)
    delete = _blocking(_datatypes.Set.delete)


class Map(_Named[_datatypes.Map]):
    __doc__ = _datatypes.Map.__doc__

    get = _blocking(_datatypes.Map.get)
    update = _blocking(_datatypes.Map.update)
    remove = _blocking(_datatypes.Map.remove)
    delete = _blocking(_datatypes.Map.delete)


class Lease(_Wrapper[_lease.Lease]):
    __doc__ = _lease.Lease.__doc__

    def __init__(self, acquisition: _lease.Acquisition) -> None:
        super().__init__(run(acquisition))
        self.token = self._inner.token
        self._inner._renewal.is_abandoned = observe_abandonment(self)

    def __enter__(self) -> "Lease":
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        run(self._inner.__aexit__(error_type))

    @property
    def held(self) -> bool:
        """Whether the lease is still valid. This needs no request, so check it before each step of a long job."""
        return self._inner.held

    release = _blocking(_lease.Lease.release)


class Store(_Wrapper[_client.Store]):
    bucket = _converted(_client.Store.bucket, Bucket)
    buckets = _converted(_client.Store.buckets, Listing)
    counter = _converted(_client.Store.counter, Counter)
    set = _converted(_client.Store.set, Set)
    map = _converted(_client.Store.map, Map)
    lock = _converted(_client.Store.lock, Lease)


class Session(Store):
    __doc__ = _client.Session.__doc__

    export = _converted(_client.Session.export, str)


class Client(Store):
    """A client of one cluster. Create it once, and share it among threads. It connects when it is first used.

    Every call that makes requests accepts a `deadline`, which is the time limit for all of its attempts together.

    Args:
        endpoints: The URLs of some nodes, as a list or separated by commas.
        token: The token, if the cluster requires tokens. Every endpoint must then use https or a loopback address.
        allow_insecure_token: Lets the token travel over plain HTTP, for example inside an encrypted network.
        tls: For https, the path of a file with CA certificates, or an SSLContext.
        timeout: The time limit of one attempt. Like all durations, it is a timedelta or a number of seconds. Only the
            default lets a slow but steady download take longer.
        retries: How often a failed request is sent again, to another endpoint if possible.
        on_warning: Receives warnings about probable mistakes. By default, they go to the logger "cartwheel".
    """

    def __init__(
        self,
        endpoints: str | Iterable[str] = "http://127.0.0.1:8098",
        *,
        token: str | None = None,
        allow_insecure_token: bool = False,
        tls: TLS | None = None,
        timeout: Duration = DEFAULT_TIMEOUT,
        retries: int = 3,
        on_warning: Callable[[str], None] = logger.warning,
    ) -> None:
        self._transport = _client.new_transport(
            BlockingRuntime(), endpoints, token, allow_insecure_token, tls, timeout, retries, on_warning
        )
        super().__init__(_client.Store(self._transport))

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End the endless feeds and the probes, and close the idle connections. A later call opens new connections."""
        run(self._transport.close())

    def session(self, exported: str = "") -> Session:
        """Start a session that shares the client's connections, or continue the session that was exported."""
        return Session(_client.Session(self._transport, exported))
