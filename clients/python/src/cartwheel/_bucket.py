"""The operations on a bucket of plain values."""

import copy
import time
from collections.abc import Callable, Generator, Iterator
from typing import Any

from ._batch import Batch
from ._entry import Entry, Merge, context_to_overwrite, encode_value
from ._errors import ConditionError, UnavailableError, UnknownOutcomeError
from ._feed import Cursor, Feed
from ._pages import PAGE_SIZE, iterate_pages
from ._protocol import (
    ALL_OPTIONS,
    CONTEXT_READS,
    READ_OPTIONS,
    READ_WRITE_OPTIONS,
    WRITE_OPTIONS,
    Document,
    Duration,
    Option,
    Options,
    Request,
    escape,
    format_ttl,
    select_options,
    unescape,
)
from ._retry import backoff
from ._transport import Transport

_MAX_UPDATE_CONFLICTS = 100


class Bucket:
    """A bucket, as returned by `Client.bucket`. The `options` of a method override those of the bucket."""

    def __init__(self, transport: Transport, path: str, merge: Merge | None, options: Options) -> None:
        self._transport = transport
        self._path = path
        self._merge = merge
        self._options = select_options(ALL_OPTIONS, {}, options)

    def __repr__(self) -> str:
        return f"<Bucket {self._path}>"

    def __contains__(self, key: str) -> bool:
        return self.fetch(key).exists

    def get(self, key: str, default: Any = None, **options: Option) -> Any:
        """Return the value of a key, or `default` if the key has no value."""
        entry = self.fetch(key, **options)
        return entry.value if entry.exists else default

    def fetch(self, key: str, **options: Option) -> Entry:
        """Return the siblings, the context and the version of a key, even if the key has no value."""
        return Entry(key, self._read(key, options), self._merge)

    def put(
        self,
        key: str,
        value: Any,
        *,
        ttl: Duration | None = None,
        content_type: str | None = None,
        context: str | None = None,
        if_absent: bool = False,
        if_version: int | None = None,
        request_id: str | None = None,
        **options: Option,
    ) -> int:
        """Store a value, and return the new version, or 0 if the key is not linearizable.

        The value replaces the values of `context`. Without a context or a condition, the key is read first, and its
        current values are replaced. `context=""` saves that read, but leaves existing values as siblings.

        `if_absent` and `if_version` need a consistent bucket type, and raise ConditionError if they are false.
        A key without a value has the version 0.
        """
        body, default_type = encode_value(value)
        headers = {"Content-Type": content_type or default_type, "X-Cartwheel-Expires": format_ttl(ttl)}
        query = select_options(WRITE_OPTIONS, self._options, options)
        request = Request("PUT", self._key_path(key), query, headers, body)
        request.require(if_version, if_absent)
        request.identify(request_id)
        if context is None and request.query.get("consistency") != "linearizable":
            context = self._read_context(key, options)
        request.headers["X-Riak-Vclock"] = context or ""
        return self._transport.send_for_key(request.path, request).version

    def delete(
        self,
        key: str,
        *,
        context: str | None = None,
        if_version: int | None = None,
        request_id: str | None = None,
        **options: Option,
    ) -> None:
        """Delete the values of `context`, or else all values of the key. A missing key is not an error."""
        query = select_options(READ_WRITE_OPTIONS, self._options, options)
        request = Request("DELETE", self._key_path(key), query)
        request.require(if_version)
        request.identify(request_id)
        # Without a context, the node needs a majority of the owners. A repeated call must not read a new context,
        # which would cover the values written since the first call.
        if context is None and request_id is None and request.query.get("consistency") != "linearizable":
            document = self._read(key, options)
            if document["status"] == 404:
                return
            context = context_to_overwrite(document)
        request.headers["X-Riak-Vclock"] = context or ""
        self._transport.send_for_key(request.path, request)

    def update(
        self,
        key: str,
        change: Callable[[Any], Any],
        *,
        default: Any = None,
        ttl: Duration | None = None,
        **options: Option,
    ) -> Any:
        """Store and return `change(value)`, where the value of a missing key is a copy of `default`.

        In a consistent bucket type, the update is atomic. It starts again if another client was faster, so `change`
        must have no side effects, and it raises ConditionError after 100 such conflicts. In other bucket types,
        concurrent updates become siblings, which the next read merges.

        After an UnknownOutcomeError, another update could apply the change a second time.
        """
        bucket = Bucket(self._transport, self._path, self._merge, select_options(ALL_OPTIONS, self._options, options))
        conflicts = 0
        while True:
            entry = bucket.fetch(key)
            value = change(entry.value if entry.exists else copy.deepcopy(default))
            try:
                bucket.put(key, value, ttl=ttl, context=entry.context)
                return value
            except UnknownOutcomeError as error:
                message = f"the update of {key!r} may or may not have been applied, so another could apply it twice"
                raise UnknownOutcomeError(message, error.request_id, error.forgotten) from error
            except ConditionError:
                conflicts += 1
                if conflicts == _MAX_UPDATE_CONFLICTS:
                    raise
            time.sleep(backoff(conflicts - 1))

    def batch(self, **options: Option) -> Batch:
        """Return an empty batch, which sends many operations in few requests."""
        return Batch(self._transport, self._path, self._merge, select_options(ALL_OPTIONS, self._options, options))

    def keys(self, prefix: str = "") -> Iterator[str]:
        """Iterate over the keys in byte order."""
        query: Options = {"keys": True, "prefix": prefix, "limit": PAGE_SIZE}
        return map(unescape, iterate_pages(self._transport, f"{self._path}/keys", query, "keys"))

    def entries(self, prefix: str = "") -> Iterator[Entry]:
        """Iterate over the keys in byte order, with their values."""
        return self._iterate_entries(f"{self._path}/keys", {"keys": True, "prefix": prefix, "limit": PAGE_SIZE})

    def query(
        self, index: str, term: str | float, end: str | float | None = None, *, partial: bool = False
    ) -> Iterator[Entry]:
        """Iterate over the entries that have a term in an index, or a term from `term` up to and including `end`.

        With `partial`, the query continues although too many replicas are down. The iterator then raises
        PartialResultError after its last entry.
        """
        path = f"{self._path}/index/{escape(index)}/{escape(str(term))}"
        if end is not None:
            path += f"/{escape(str(end))}"
        query: dict[str, Option] = {"max_results": PAGE_SIZE}
        if partial:
            query["partial"] = True
        return self._iterate_entries(path, query)

    def watch(
        self, since: str = "now", *, prefix: str = "", follow: bool = True, enable: bool = False
    ) -> Generator[Entry | Cursor, None, None]:
        """Iterate over the change feed, which has an Entry for each changed key and a Cursor after each group.

        `since` is "all", the position of a cursor, or "now", which means the start of the iteration. `enable` turns
        the feed on if it is off. With `follow=False`, the iteration ends when the feed has caught up. Otherwise the
        feed survives any outage once it has started. It raises FeedGoneError if changes may be missing.
        """
        query: dict[str, Option] = {"since": since, "prefix": prefix, "follow": follow}
        return Feed(self._transport, f"{self._path}/changes", query, self._merge, enable).events()

    def _key_path(self, key: str) -> str:
        return f"{self._path}/keys/{escape(key)}"

    def _read(self, key: str, options: Options) -> Document:
        query = select_options(READ_OPTIONS, self._options, options)
        request = Request("GET", self._key_path(key), {**query, "format": "json"})
        return self._transport.send_for_key(request.path, request).document

    def _read_context(self, key: str, options: Options) -> str:
        for quorums in CONTEXT_READS:
            try:
                return context_to_overwrite(self._read(key, {**options, **quorums}))
            except UnavailableError as error:
                if error.status != 503:
                    raise
        return ""

    def _iterate_entries(self, path: str, query: Options) -> Iterator[Entry]:
        query = {**query, "values": True}
        if "resolve" in self._options:
            query["resolve"] = self._options["resolve"]
        for document in iterate_pages(self._transport, path, query, "objects"):
            yield Entry(unescape(document["key"]), document, self._merge)
