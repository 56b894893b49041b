"""Runs random operations on our engine and on Django's database engine. The arguments are the URL of a node and a seed.

The results must be equal, with one exception. An outdated object overwrites all fields in Django's engine, whereas ours
must keep the fields that the object has not changed, and must refuse to restore a removed field.
"""

import random
import sys
from datetime import datetime, timezone
from typing import Any

import cartwheel
import django
from cartwheel.django import SessionStore
from django.conf import settings
from django.contrib.sessions.backends import db
from django.contrib.sessions.backends.base import UpdateError
from django.core.management import call_command

ENGINES = (SessionStore, db.SessionStore)
NAMES = ("notice", "cart", "state")
VALUES = ("a", "b", 1, None, [1], {"tea": 1}, {"tea": 2, "rum": 1})
EXPIRIES = (None, 0, -1, 3600, datetime(9999, 1, 1, tzinfo=timezone.utc))
FIELD_OPERATIONS = ("assign", "assign", "update", "remove", "remove", "resave")
OTHER_OPERATIONS = ("expire", "expire", "cycle_key", "delete and cycle_key", "clear", "flush")


def apply(session: Any, operation: str, name: str, value: Any, expiry: Any) -> str:
    match operation:
        case "assign":
            session[name] = value
        case "update":
            session.update({name: value})
        case "remove":
            session.pop(name, None)
        case "expire":
            session.set_expiry(expiry)
        case "delete and cycle_key":
            session.delete()
            session.cycle_key()
        case "cycle_key" | "clear" | "flush":
            getattr(session, operation)()
    session.setdefault("user", "1")
    try:
        session.save()
    except UpdateError:
        return "refused"
    return "saved"


def paths_of(name: str, value: Any) -> set[str]:
    inner = {f"{name}.{key}" for key in value} if isinstance(value, dict) else set()
    return set() if value is None else {name} | inner


def run_sequence(rng: random.Random) -> None:
    cookies: list[str | None] = [None, None]
    pairs: dict[int, list[Any]] = {}  # The objects in slot 0 last for one step.
    for _ in range(40):
        slot = rng.randrange(3)
        if slot == 0 or slot not in pairs:
            pairs[slot] = [engine(key) for engine, key in zip(ENGINES, cookies)]
        ours, theirs = pair = pairs[slot]
        held, before = dict(theirs.items()), db.SessionStore(theirs.session_key).load()
        assert dict(ours.items()) == held, (dict(ours.items()), held)
        is_outdated = held != before and theirs.get_expiry_age() > 0
        operation = rng.choice(FIELD_OPERATIONS + (() if is_outdated else OTHER_OPERATIONS))
        name, value, expiry = rng.choice(NAMES), rng.choice(VALUES), rng.choice(EXPIRIES)
        step = (slot, operation, name, value, expiry)
        removed = paths_of(name, held.get(name)) - paths_of(name, before.get(name))
        if is_outdated and operation in ("assign", "update") and removed & paths_of(name, value):
            assert apply(ours, *step[1:]) == "refused", (step, held, before)
            assert SessionStore(ours.session_key).load() == before, step
            del pairs[slot]
            continue

        results = [apply(session, *step[1:]) for session in pair]
        assert results[0] == results[1], (step, results)
        if results[0] == "refused":
            del pairs[slot]
            continue
        cookies = [session.session_key for session in pair]
        got, want = (engine(key).load() for engine, key in zip(ENGINES, cookies))
        if is_outdated:
            changed = {name} if operation in ("assign", "update") or operation == "remove" and name in held else set()
            want = {n: v for n, v in before.items() if n not in changed} | {n: want[n] for n in changed & want.keys()}
            repair = db.SessionStore(cookies[1])
            repair.clear()
            repair.update(want)
            repair.save()
        assert got == want, (step, got, want)
        if theirs.get_expiry_age() <= 0:
            pairs = {slot: pair}  # In Django's engine, the other objects could bring the session back.


settings.configure(
    CARTWHEEL_CLIENT=cartwheel.Client(sys.argv[1], timeout=120),
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    INSTALLED_APPS=["django.contrib.sessions"],
    SECRET_KEY="test",
)
django.setup()
call_command("migrate", verbosity=0)
generator = random.Random(int(sys.argv[2]))
for _ in range(20):
    run_sequence(generator)
