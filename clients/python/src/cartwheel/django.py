"""A session engine for Django: `SESSION_ENGINE = "cartwheel.django"`.

The setting CARTWHEEL_CLIENT is a `cartwheel.Client`, by default for the local node. CARTWHEEL_SESSION_BUCKET names a
bucket in the bucket type `consistent`, by default "django-sessions".

A session is a linearizable key, and its fields are written only on the condition of a version. Such a write cannot
bring back a deleted key, with or without a tombstone. A session is stored as text. `cycle_key` replaces that text with
a short-lived JSON marker, so that a parallel `cycle_key` can tell the move from a logout.
"""

import functools
import hashlib
import itertools
import random
import time
from collections.abc import Callable
from typing import Any

from asgiref.sync import sync_to_async
from django.conf import settings
from django.contrib.sessions.backends.base import CreateError, SessionBase, UpdateError
from django.core.exceptions import ImproperlyConfigured

from . import Client, ConditionError, Entry, UnknownOutcomeError

__all__ = ["SessionStore"]

_Fields = dict[str, Any]

_MAX_ATTEMPTS = 100
_MAX_UNKNOWN_OUTCOMES = 3
_MAX_EXPIRY_SLACK = 60  # seconds
_MARKER_TTL = 60  # seconds

_default_client = functools.cache(Client)


def _key_of(session_key: str) -> str:
    """A session key is a secret and comes from the visitor, whereas keys appear in lists and have a size limit."""
    return hashlib.sha256(session_key.encode(errors="surrogatepass")).hexdigest()


def _without_removed(before: Any, own: Any, stored: Any) -> Any:
    """Return `own` without the entries, at any depth, that another request has removed or set to None."""
    if not all(isinstance(value, dict) for value in (before, own, stored)):
        return own
    kept = {}
    for name, value in own.items():
        if before.get(name) is None or stored.get(name) is not None:
            kept[name] = _without_removed(before.get(name), value, stored.get(name))
        elif name in stored:
            kept[name] = None
    return kept


def _merge(before: _Fields, after: _Fields, stored: _Fields, serialize: Callable[[_Fields], bytes]) -> _Fields:
    """Apply the differences between `before` and `after` to `stored`.

    If another request has removed a field, the field stays removed, because some applications log out in that way.
    Values are compared in their serialized form, in which 1 differs from True.
    """
    merged = {name: value for name, value in stored.items() if name in after or name not in before}
    for name, value in after.items():
        is_changed = name not in before or serialize({name: value}) != serialize({name: before[name]})
        was_removed = before.get(name) is not None and stored.get(name) is None
        if is_changed and not was_removed:
            merged[name] = _without_removed(before.get(name), value, stored.get(name))
    # django.contrib.messages removes its field after showing the messages, which must not discard a newer message.
    for fields in (after, stored):
        if fields.get("_messages") not in (None, before.get("_messages")):
            merged.setdefault("_messages", fields["_messages"])
    return merged


def _needs_new_expiry(entry: Entry, ttl: float, now: float) -> bool:
    """The expiry time is not moved by small amounts, so that parallel requests rarely conflict."""
    return entry.expires is None or abs(now + ttl - entry.expires.timestamp()) >= min(ttl / 100, _MAX_EXPIRY_SLACK)


def _retry(write: Callable[[], None]) -> None:
    """Repeat a write after a conflict or an unknown outcome. Applying the write twice must be harmless."""
    unknown = 0
    for attempt in itertools.count(1):
        try:
            write()
            return
        except (ConditionError, UnknownOutcomeError) as error:
            unknown += isinstance(error, UnknownOutcomeError)
            if attempt == _MAX_ATTEMPTS or unknown == _MAX_UNKNOWN_OUTCOMES:
                raise
        time.sleep(random.uniform(0, min(0.025 * 2**attempt, 0.5)))


class SessionStore(SessionBase):  # type: ignore[misc]  # Django has no type hints.
    """The session of one request. The inherited asynchronous methods run these methods in a thread."""

    _session_key: str | None

    def __init__(self, session_key: str | None = None) -> None:
        super().__init__(session_key)
        client = getattr(settings, "CARTWHEEL_CLIENT", None) or _default_client()
        if not isinstance(client, Client):
            raise ImproperlyConfigured(f"CARTWHEEL_CLIENT must be a cartwheel.Client, not {type(client)}")
        name = getattr(settings, "CARTWHEEL_SESSION_BUCKET", "django-sessions")
        self._bucket = client.bucket(name, type="consistent", consistency="linearizable")
        # The fields when they were loaded or saved. With None, the next save replaces all stored fields.
        self._snapshot: _Fields | None = None

    def exists(self, session_key: str | None) -> bool:
        return session_key is not None and isinstance(self._bucket.get(_key_of(session_key)), str)

    def load(self) -> _Fields:
        fields = self._read()
        if fields is None:
            self._session_key = None  # A visitor must not choose the key of a new session.
            fields = {}
        self._snapshot = self._copy(fields)
        return fields

    def clear(self) -> None:
        super().clear()
        self._snapshot = None

    def create(self) -> None:
        def save_under_new_key() -> None:
            self._session_key = self._get_new_session_key()
            self.save(must_create=True)

        _retry(save_under_new_key)  # No visitor learns the key of a failed attempt.
        self.modified = True

    def save(self, must_create: bool = False) -> None:
        """Store the changed fields, and extend the expiry. Raise UpdateError if the session has ended."""
        fields = self._copy(self._get_session(no_load=must_create))
        if self.session_key is None:
            self.create()
            return
        key = _key_of(self.session_key)
        if must_create:
            try:
                # A new session is empty, because a delayed copy of this write could arrive after a logout.
                self._bucket.put(key, self.encode({}), if_absent=True, ttl=self.get_session_cookie_age())
            except ConditionError as error:
                raise CreateError from error
            self._snapshot = {}
        _retry(lambda: self._update(key, fields))
        self._snapshot = fields

    def delete(self, session_key: str | None = None) -> None:
        if session_key is None:
            session_key = self.session_key
        if session_key is not None:
            _retry(functools.partial(self._bucket.delete, _key_of(session_key)))

    def cycle_key(self) -> None:
        """Move the session to a new key. If the session has ended since it was loaded, the new session is empty."""
        fields = self._get_session()
        if self.session_key is None:
            self.create()
            return
        old_key, before = _key_of(self.session_key), self._snapshot
        successor = SessionStore()
        successor.create()
        self._session_key = successor.session_key
        self.modified = True
        _retry(lambda: self._move(old_key, before, fields))

    async def acycle_key(self) -> None:
        await sync_to_async(self.cycle_key)()

    @classmethod
    def clear_expired(cls) -> None:
        """Do nothing, because the cluster removes expired sessions."""

    def _read(self) -> _Fields | None:
        text = None if self.session_key is None else self._bucket.get(_key_of(self.session_key))
        return dict(self.decode(text)) if isinstance(text, str) else None

    def _move(self, old_key: str, before: _Fields | None, fields: _Fields) -> None:
        """Copy the old session to the current key, and end the old session unless it has changed meanwhile."""
        marker = {"moved_to": _key_of(self.session_key)}
        entry = self._bucket.fetch(old_key)
        old = entry.value if entry.exists else None
        if old == marker:
            return  # An attempt with an unknown outcome has succeeded.
        if isinstance(old, str):
            current = self._apply(before, self._copy(fields), self.decode(old))
        elif old is not None and isinstance(self._bucket.get(old["moved_to"]), str):
            current = fields  # The old cookie must not give access to the fields under the other request's new key.
        else:
            current = {}
        # The view may still refer to the objects of the unchanged fields.
        self._session_cache = {
            name: fields[name] if name in fields and fields[name] == value else value for name, value in current.items()
        }
        self._snapshot = None
        self.save()
        if isinstance(old, str):
            self._bucket.put(old_key, marker, if_version=entry.version, ttl=_MARKER_TTL)

    def _update(self, key: str, fields: _Fields) -> None:
        entry = self._bucket.fetch(key)
        if not entry.exists or not isinstance(entry.value, str):
            raise UpdateError
        stored = self.decode(entry.value)
        merged = self._apply(self._snapshot, fields, stored)
        ttl = self.get_expiry_age(expiry=merged.get("_session_expiry"))
        serialize = self.serializer().dumps
        if ttl <= 0:
            self._bucket.delete(key, if_version=entry.version)
        elif serialize(merged) != serialize(stored) or _needs_new_expiry(entry, ttl, time.time()):
            self._bucket.put(key, self.encode(merged), if_version=entry.version, ttl=ttl)

    def _apply(self, before: _Fields | None, fields: _Fields, stored: _Fields) -> _Fields:
        return fields if before is None else _merge(before, fields, stored, self.serializer().dumps)

    def _copy(self, fields: _Fields) -> _Fields:
        """Return the fields as a later request would load them."""
        serializer = self.serializer()
        return dict(serializer.loads(serializer.dumps(fields)))
