"""Runs the manual's example of removed fields, and prints the rows of its table. The argument is the URL of a node."""

import sys
import threading
from unittest import mock

import cartwheel
from cartwheel.django import SessionStore
from django.conf import settings
from django.contrib.sessions.backends.base import UpdateError
from django.test import override_settings


def run_example(field: str, origin: str) -> str:
    a = SessionStore()
    a.update({"user": "old", "cart": "old"})
    a.save()
    if origin == "loaded":
        a = SessionStore(a.session_key)
    assert a[field] == "old"

    b = SessionStore(a.session_key)
    del b[field]
    b.save()

    a[field] = "new"
    with mock.patch("logging.Logger.warning") as warning:
        try:
            a.save()
        except UpdateError:
            assert field not in SessionStore(a.session_key)
            return "refused"

    if field not in SessionStore(a.session_key):
        return "refused" if warning.called else "discarded"
    if not warning.called:
        return "restored"
    assert field in warning.call_args.args
    return "restored with a warning"


settings.configure(CARTWHEEL_CLIENT=cartwheel.Client(sys.argv[1], timeout=120), SECRET_KEY="test")
for origin in ("loaded", "added and saved"):
    for field in ("cart", "user"):
        results = []
        for options in ({"CARTWHEEL_SESSION_LOGIN_FIELDS": ["user"]}, {"CARTWHEEL_SESSION_REMOVAL_WINS": True}, {}):
            with override_settings(**options), mock.patch("cartwheel.django._first_warning", threading.Lock()):
                results.append(run_example(field, origin))
        print(f"| `{field}` | {origin} | {' | '.join(results)} |")
