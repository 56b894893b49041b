"""A session engine for Django: `SESSION_ENGINE = "cartwheel.django"`.

README.md describes the settings, and the rule by which a save stores fields and keeps a logout.

A session is a linearizable key, and its fields are written only on the condition of a version. Such a write cannot
bring back a deleted key, with or without a tombstone. A session is stored as text. `cycle_key` replaces that text with
a short-lived JSON marker, so that a parallel `cycle_key` can tell the move from a logout.
"""

import copy
import functools
import hashlib
import itertools
import random
import time
from collections.abc import Callable, Iterable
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
_MAX_TTL = 36500 * 86400  # A node rejects longer lifetimes.

_default_client = functools.cache(Client)


def _key_of(session_key: str) -> str:
    """A session key is a secret and comes from the visitor, whereas keys appear in lists and have a size limit."""
    return hashlib.sha256(session_key.encode(errors="surrogatepass")).hexdigest()


class _WatchedFields(_Fields):
    """The fields of a session, with a `snapshot` from when they were loaded or saved.

    Assignments are recorded, because comparing values would miss a notice that is assigned a second time.
    """

    def __init__(self, fields: _Fields, snapshot: _Fields, assigned: Iterable[str] = ()) -> None:
        super().__init__(fields)
        self.snapshot = snapshot
        self.assigned = set(assigned)

    def __setitem__(self, name: str, value: Any) -> None:
        super().__setitem__(name, value)
        vars(self).setdefault("assigned", set()).add(name)  # pickle restores the items before the attribute.

    def update(self, *args: Any, **fields: Any) -> None:
        for name, value in dict(*args, **fields).items():
            self[name] = value


def _is_cleared(value: Any) -> bool:
    return value is None or value is False


def _restores_value(before: Any, own: Any, stored: Any) -> bool:
    """Report whether `own` has a value, at any depth, that another request has removed or set to None or False."""
    if _is_cleared(before) or _is_cleared(own):
        return False
    if _is_cleared(stored):
        return True
    if not isinstance(before, dict) or not isinstance(own, dict):
        return False

    remaining = stored if isinstance(stored, dict) else {}
    return any(_restores_value(before.get(name), value, remaining.get(name)) for name, value in own.items())


def _refuse_restoration(before: _Fields, changes: _Fields, stored: _Fields) -> None:
    for name, value in changes.items():
        if name != "_messages" and _restores_value(before.get(name), value, stored.get(name)):
            raise UpdateError(
                f"Another request has removed the session field {name!r} or a part of it. "
                "Load the session into a new SessionStore before you set that field."
            )


def _needs_new_expiry(entry: Entry, ttl: float, now: float) -> bool:
    """The expiry time is not moved by small amounts, so that parallel requests rarely conflict."""
    return entry.expires is None or abs(now + ttl - entry.expires.timestamp()) >= min(ttl / 100, _MAX_EXPIRY_SLACK)


def _retry(write: Callable[[], object]) -> None:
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
    _session_cache: _Fields  # A plain dict, as after `clear`, replaces all stored fields.

    def __init__(self, session_key: str | None = None) -> None:
        super().__init__(session_key)
        client = getattr(settings, "CARTWHEEL_CLIENT", None) or _default_client()
        if not isinstance(client, Client):
            raise ImproperlyConfigured(f"CARTWHEEL_CLIENT must be a cartwheel.Client, not {type(client)}")

        name = getattr(settings, "CARTWHEEL_SESSION_BUCKET", "django-sessions")
        self._bucket = client.bucket(name, type="consistent", consistency="linearizable")
        self._remains: _Fields | None = None  # The last stored fields, if this object has ended its session.
        self._before_clear: _Fields = {}  # The snapshot that `clear` has discarded.

    def encode(self, session_dict: _Fields) -> Any:
        return super().encode(dict(session_dict))  # Some serializers reject the subclass of dict that `load` returns.

    def exists(self, session_key: str | None) -> bool:
        return session_key is not None and isinstance(self._bucket.get(_key_of(session_key)), str)

    def load(self) -> _Fields:
        fields = self._read()
        if fields is None:
            self._session_key = None  # A visitor must not choose the key of a new session.
            fields = {}
        return _WatchedFields(fields, self._copy(fields))

    def clear(self) -> None:
        snapshot = self._snapshot()
        if snapshot is not None:
            self._before_clear = snapshot
        super().clear()

    def create(self) -> None:
        def save_under_new_key() -> None:
            self._session_key = self._get_new_session_key()
            self.save(must_create=True)

        _retry(save_under_new_key)  # No visitor learns the key of a failed attempt.
        self.modified = True

    def save(self, must_create: bool = False) -> None:
        """Store the changed fields, and extend the expiry. Raise UpdateError if that would undo a removal."""
        cache = self._get_session(no_load=must_create)
        assigned, fields = set(getattr(cache, "assigned", ())), self._copy(cache)
        if self.session_key is None:
            self.create()
            return
        key = _key_of(self.session_key)
        if must_create:
            try:
                # A new session is empty, because a delayed copy of this write could arrive after a logout.
                self._bucket.put(key, self.encode({}), if_absent=True, ttl=max(self._lifetime_of({}), 1))
            except ConditionError as error:
                raise CreateError from error
            self._session_cache, self._remains = _WatchedFields(cache, {}), None
        if self._remains is not None and self._lifetime_of(self._remains) <= 0:
            self.cycle_key()  # Django can save a session after set_expiry(-1), but a deleted key must stay deleted.
            return
        _retry(lambda: self._update(key, fields))
        cache = self._session_cache
        unsaved = set(getattr(cache, "assigned", ())) - assigned  # Another task can assign fields during `asave`.
        self._session_cache = _WatchedFields(cache, fields, unsaved)

    def delete(self, session_key: str | None = None) -> None:
        if session_key is None:
            session_key = self.session_key
        if session_key == self.session_key and self._snapshot() is not None and self._remains is None:
            self._remains = self._read()
        if session_key is not None:
            _retry(functools.partial(self._bucket.delete, _key_of(session_key)))

    def cycle_key(self) -> None:
        """Move the session to a new key. If another request has ended the session, the new session is empty."""
        self._get_session()
        if self.session_key is None:
            self.create()
            return
        old = copy.copy(self)  # Each attempt starts from this state.
        successor = copy.copy(self)
        successor.clear()
        successor.create()
        self._session_key = successor.session_key
        self.modified = True
        _retry(lambda: self._move(old))

    async def acycle_key(self) -> None:
        await sync_to_async(self.cycle_key)()

    @classmethod
    def clear_expired(cls) -> None:
        """Do nothing, because the cluster removes expired sessions."""

    def _snapshot(self) -> _Fields | None:
        cache = getattr(self, "_session_cache", None)
        return cache.snapshot if isinstance(cache, _WatchedFields) else None

    def _read(self) -> _Fields | None:
        text = None if self.session_key is None else self._bucket.get(_key_of(self.session_key))
        return dict(self.decode(text)) if isinstance(text, str) else None

    def _move(self, source: "SessionStore") -> None:
        """Copy the old session to the current key, and end the old session unless it has changed meanwhile."""
        old_key, fields = _key_of(source.session_key), source._session_cache
        marker = {"moved_to": _key_of(self.session_key)}
        entry = self._bucket.fetch(old_key)
        old = entry.value if entry.exists else None
        if old == marker:
            return  # An attempt with an unknown outcome has succeeded.
        stored = self.decode(old) if isinstance(old, str) else source._remains
        if stored is not None:
            current = source._merge(self._copy(fields), stored)
        elif source._snapshot() is None:
            current = fields
        elif old is not None and isinstance(moved := self._bucket.get(old["moved_to"]), str):
            current = source._own_fields_that_remain(self.decode(moved))
        else:
            current = {}
        # The view may still refer to the objects of the unchanged fields.
        self._session_cache = {
            name: fields[name] if name in fields and fields[name] == value else value for name, value in current.items()
        }
        self._remains, self._before_clear = None, {}
        self.save()
        if isinstance(old, str):
            self._bucket.put(old_key, marker, if_version=entry.version, ttl=_MARKER_TTL)

    def _own_fields_that_remain(self, moved: _Fields) -> _Fields:
        """Apply the removals in a session that another request has moved. The old cookie must not reveal its fields."""
        before, fields = self._snapshot() or {}, self._session_cache
        merged = self._merge(self._copy(fields), moved)
        return {
            name: value
            for name, value in fields.items()
            if not _restores_value(before.get(name), value, merged.get(name))
        }

    def _update(self, key: str, fields: _Fields) -> None:
        entry = self._bucket.fetch(key)
        if not entry.exists or not isinstance(entry.value, str):
            raise UpdateError
        stored = self.decode(entry.value)
        merged = self._merge(fields, stored)
        ttl = self._lifetime_of(merged)
        serialize = self.serializer().dumps
        if ttl <= 0:
            self._bucket.delete(key, if_version=entry.version)
            self._remains = merged
        elif serialize(merged) != serialize(stored) or _needs_new_expiry(entry, ttl, time.time()):
            self._bucket.put(key, self.encode(merged), if_version=entry.version, ttl=ttl)

    def _merge(self, after: _Fields, stored: _Fields) -> _Fields:
        """Apply this object's changes to `stored`. Raise UpdateError if that would undo another request's removal."""
        cache = self._session_cache
        if not isinstance(cache, _WatchedFields):
            _refuse_restoration(self._before_clear, after, stored)
            return after

        before = cache.snapshot
        changes = {
            name: value
            for name, value in after.items()
            if name in cache.assigned or name not in before or self._has_changed(name, before[name], value)
        }
        _refuse_restoration(before, changes, stored)

        # django.contrib.messages removes its field after showing the messages, which must not discard a newer message.
        has_new_message = stored.get("_messages") != before.get("_messages")
        removed = before.keys() - after.keys() - ({"_messages"} if has_new_message else set())
        return {**{name: value for name, value in stored.items() if name not in removed}, **changes}

    def _has_changed(self, name: str, old: Any, new: Any) -> bool:
        """Compare two values of a field in serialized form, where 1 is not True."""
        serialize = self.serializer().dumps
        if serialize({name: old}) == serialize({name: new}):
            return False

        # The output of marshal also depends on reference counts, which a mere read can change.
        is_built_in = type(new) in (list, dict, tuple, set, str, int, float, bytes)
        return not (is_built_in and repr(old) == repr(new) and old == new)

    def _lifetime_of(self, fields: _Fields) -> float:
        return min(float(self.get_expiry_age(expiry=fields.get("_session_expiry"))), _MAX_TTL)

    def _copy(self, fields: _Fields) -> _Fields:
        """Return the fields as a later request would load them."""
        serializer = self.serializer()
        return dict(serializer.loads(serializer.dumps(dict(fields))))
