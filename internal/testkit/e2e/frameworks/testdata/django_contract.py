"""Tests of the session engine's methods. The argument is the URL of a node."""

import marshal
import pickle
import sys
import threading
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

import cartwheel
import django
from cartwheel.django import SessionStore
from django.conf import settings
from django.contrib.sessions.backends.base import CreateError, UpdateError
from django.core.exceptions import ImproperlyConfigured
from django.core.management import call_command
from django.test import override_settings


class MarshalSerializer:
    dumps = staticmethod(marshal.dumps)
    loads = staticmethod(marshal.loads)


class PickleSerializer:
    dumps = staticmethod(pickle.dumps)
    loads = staticmethod(pickle.loads)


class Account:
    """A value that does not equal its copy."""

    def __repr__(self) -> str:
        return "Account()"


class EngineTest(unittest.IsolatedAsyncioTestCase):
    def setUp(self) -> None:
        self.session = SessionStore()
        self.session.update({"user": 1, "cart": []})
        self.session.save()
        self.key = self.session.session_key
        self.other = SessionStore(self.key)

    def stored(self) -> dict[str, object]:
        return SessionStore(self.session.session_key).load()

    async def test_save_after_logout(self) -> None:
        self.assertEqual(await self.other.aget("user"), 1)
        await self.other.aflush()
        with self.assertRaises(UpdateError):
            await self.session.asave()
        self.assertFalse(await self.session.aexists(self.key))

    async def test_cycle_key_after_logout(self) -> None:
        await self.other.aflush()
        await self.session.acycle_key()
        await self.session.asave()
        self.assertEqual(self.stored(), {})

    def test_cycle_key_keeps_all_changes(self) -> None:
        cart = self.session["cart"]
        self.other["theme"] = "dark"
        self.other.save()
        self.session.cycle_key()
        cart.append("tea")
        self.session.save()
        self.assertEqual(self.stored(), {"user": 1, "cart": ["tea"], "theme": "dark"})
        self.assertFalse(self.session.exists(self.key))

    def test_parallel_cycle_key_keeps_the_login(self) -> None:
        self.other["private"] = True
        self.other.cycle_key()
        self.assertRaises(UpdateError, self.session.save)
        self.assertEqual(self.stored(), {})
        self.session.cycle_key()
        self.assertEqual(self.stored(), {"user": 1, "cart": []})

    def test_cycle_key_after_logout_under_the_new_key(self) -> None:
        self.other.cycle_key()
        self.other.flush()
        self.session.cycle_key()
        self.assertEqual(self.stored(), {})

    def interrupt_cycle_key(self, action: Callable[[], None]) -> None:
        """Run the action after cycle_key has read the old session."""

        def decode(text: str) -> object:
            patch.stop()
            action()
            return self.session.decode(text)

        patch = mock.patch.object(self.session, "decode", decode)
        patch.start()
        self.session.cycle_key()

    def test_logout_during_cycle_key(self) -> None:
        self.interrupt_cycle_key(self.other.flush)
        self.assertEqual(self.stored(), {})

    def test_change_during_cycle_key(self) -> None:
        self.other["theme"] = "dark"
        self.interrupt_cycle_key(self.other.save)
        self.assertEqual(self.stored(), {"user": 1, "cart": [], "theme": "dark"})

    def test_move_with_unknown_outcome(self) -> None:
        put = cartwheel.Bucket.put

        def lose_response(*args: Any, **options: Any) -> None:
            put(*args, **options)
            if not self.other.exists(self.key):
                raise cartwheel.UnknownOutcomeError("forgotten")

        self.other["theme"] = "dark"
        self.other.save()
        with mock.patch.object(cartwheel.Bucket, "put", lose_response):
            self.session.cycle_key()
        self.assertEqual(self.stored(), {"user": 1, "cart": [], "theme": "dark"})

    def test_message_added_while_others_are_shown(self) -> None:
        for order in (1, -1):
            with self.subTest(order=order):
                first, reader, writer = (SessionStore(self.key) for _ in range(3))
                first["_messages"] = "old"
                first.save()
                del reader["_messages"]
                writer["_messages"] += ", new"
                for session in (reader, writer)[::order]:
                    session.save()
                self.assertEqual(self.stored().get("_messages"), "old, new")
        del writer["_messages"]
        writer.save()
        self.assertNotIn("_messages", self.stored())

    def test_removal_inside_a_field(self) -> None:
        first, logout, other = (SessionStore(self.key) for _ in range(3))
        first["auth"] = {"user": 1, "role": "admin", "seen": 1}
        first.save()
        other["auth"]["seen"] = 2
        logout["auth"] = {"role": None, "seen": 1}
        logout.save()
        other.save()
        self.assertEqual(self.stored()["auth"], {"role": None, "seen": 2})

    def test_long_lived_object_repeats_a_notice(self) -> None:
        for notice in ("a", "b", "b"):
            self.session["notice"] = notice
            self.session.save()
            page = SessionStore(self.key)
            self.assertEqual(page.pop("notice"), notice)
            page.save()

    def test_unknown_login_stays_removed(self) -> None:
        self.other.update({"user": 2, "theme": "dark"})
        del self.session["user"]
        self.session.save()
        with self.assertLogs("cartwheel.django"):
            self.other.save()
        for user in (2, 3):
            self.other["user"] = user
            self.assertRaises(UpdateError, self.other.save)
        self.assertEqual(self.stored(), {"cart": [], "theme": "dark"})

    @override_settings(CARTWHEEL_SESSION_LOGIN_FIELDS=["user"])
    def test_named_login_guards_fields_only_after_a_logout(self) -> None:
        self.other["cart"] = ["tea"]
        del self.session["cart"]
        self.session.save()
        self.other.save()
        self.assertEqual(self.stored(), {"user": 1, "cart": ["tea"]})
        self.session.clear()
        self.session.save()
        self.other["cart"] = ["rum"]
        self.assertRaises(UpdateError, self.other.save)
        self.assertEqual(self.stored(), {})

    def test_assignment_does_not_undo_a_logout(self) -> None:
        for login, logout, late in (
            ({"is_logged_in": True}, {"is_logged_in": False}, {"is_logged_in": True}),
            ({"_auth_user_id": "1", "token": "a"}, {"_auth_user_id": "2"}, {"token": "b"}),
            ({"auth": {"user": 1, "seen": 1}}, {"auth": {"seen": 2}}, {"auth": {"user": 1, "seen": 2}}),
        ):
            with self.subTest(login=login):
                self.replace(login)
                socket = SessionStore(self.key)
                socket.save()
                self.replace(logout)
                socket.update(late)
                self.assert_refused(socket)

    def test_change_inside_the_own_login_does_not_undo_a_logout(self) -> None:
        self.session["auth"] = {"token": "old"}
        self.session.save()
        self.replace({})
        self.session["auth"]["token"] = "new"
        self.assert_refused(self.session)

    def test_notice_repeated_during_a_save(self) -> None:
        def assign(fields: dict[str, Any]) -> Any:
            self.session["notice"] = "a"
            return self.other.encode(fields)

        self.session["notice"] = "a"
        self.session.save()
        self.replace({})
        self.session["count"] = 1
        with mock.patch.object(self.session, "encode", assign):
            self.session.save()
        self.session.save()
        self.assertEqual(self.stored(), {"count": 1, "notice": "a"})

    @override_settings(CARTWHEEL_SESSION_REMOVAL_WINS=True)
    def test_removal_wins(self) -> None:
        login = {"_auth_user_id": "1"}
        self.replace({**login, "admin": 1, "token": 1, "cart": {"tea": 1, "rum": 1}, "_messages": "old", "old": 1})
        late = SessionStore(self.key)
        del late["old"]
        self.replace({**login, "cart": {"rum": 1}, "old": 1})

        for count, save in enumerate((late.save, late.save, late.cycle_key), start=2):
            late.update({"admin": count, "token": None, "cart": {"tea": count, "rum": count}, "_messages": "new"})
            with self.assertNoLogs("cartwheel.django"):
                save()
            stored = SessionStore(late.session_key).load()
            self.assertEqual(stored, {**login, "cart": {"rum": count}, "_messages": "new"})

        SessionStore(late.session_key).flush()
        self.assertRaises(UpdateError, late.save)

    @override_settings(SESSION_SERIALIZER="__main__.MarshalSerializer", CARTWHEEL_SESSION_LOGIN_FIELDS=["user"])
    def test_reading_a_field_does_not_restore_it(self) -> None:
        first = SessionStore()
        first.update({"user": 1, "cart": [["tea"]]})
        first.save()

        late = SessionStore(first.session_key)
        late["favourite"] = late["cart"][0]
        del first["cart"]
        first.save()
        late.save()

        self.assertEqual(SessionStore(first.session_key).load(), {"user": 1, "favourite": ["tea"]})

    def test_restored_field_warns_once(self) -> None:
        for own, remaining, count in (
            ({"auth": {"user": 1}}, {"auth": {}}, 1),
            ({"is_logged_in": True}, {"is_logged_in": False}, 1),
            ({"count": 1}, {"count": 0}, 0),
            ({"_messages": "a"}, {}, 0),
            ({"_auth_user_id": "1", "notice": 1}, {"_auth_user_id": "1"}, 0),
        ):
            with (
                self.subTest(own=own),
                mock.patch("cartwheel.django._first_warning", threading.Lock()),
                mock.patch("logging.Logger.warning") as warning,
            ):
                for _ in range(2):
                    self.replace({})
                    socket = SessionStore(self.key)
                    socket.update(own)
                    socket.save()

                    self.replace(remaining)
                    socket.update(own)
                    socket.save()
                    self.assertEqual(self.stored(), own)
                    self.assertEqual(warning.call_count, count)

    @override_settings(CARTWHEEL_SESSION_LOGIN_FIELDS=["user"])
    def test_values_that_differ_from_their_copies(self) -> None:
        for serializer, value in (
            (settings.SESSION_SERIALIZER, float("nan")),
            ("__main__.MarshalSerializer", {"scores": [float("nan")]}),
            ("__main__.PickleSerializer", Account()),
        ):
            with self.subTest(serializer=serializer), override_settings(SESSION_SERIALIZER=serializer):
                first = SessionStore()
                first.update({"user": value, "cart": 1, "state": {"old": value, "seen": 1}})
                first.save()

                # The login is unchanged, so the cart can return.
                late = SessionStore(first.session_key)
                late.update({"cart": 2, "score": value})
                del first["cart"]
                first.save()
                late.save()

                # After a logout, an unchanged value that was removed is no reason to refuse the save.
                del first["user"]
                del first["state"]["old"]
                first.save()
                late["state"]["seen"] = 2
                late.save()

                stored = late.decode(late.encode(SessionStore(late.session_key).load()))
                self.assertEqual(repr(stored), repr({"state": {"seen": 2}, "cart": 2, "score": value}))

    def replace(self, fields: dict[str, Any]) -> None:
        self.other.clear()
        self.other.update(fields)
        self.other.save()

    def assert_refused(self, session: SessionStore) -> None:
        before = self.stored()
        with self.assertRaises(UpdateError):
            session.save()
            self.assertEqual(self.stored(), before)
        self.assertEqual(self.stored(), before)

    def test_cycle_key_after_logout_and_delete(self) -> None:
        self.other.flush()
        self.session.delete()
        self.session.cycle_key()
        self.assertEqual(self.stored(), {})

    def test_cycle_key_after_clear_with_expired_cookie(self) -> None:
        session = SessionStore("expiredcookie")
        session.clear()
        session["user"] = 2
        session.cycle_key()
        self.assertEqual(SessionStore(session.session_key).load(), {"user": 2})

    def test_cycle_key_in_a_subclass(self) -> None:
        class Reversed(SessionStore):
            def encode(self, fields: dict[str, Any]) -> str:
                return str(super().encode(fields))[::-1]

            def decode(self, text: str) -> Any:
                return super().decode(text[::-1])

        session = Reversed()
        session["user"] = 1
        session.save()
        with self.assertNoLogs("django.security"):
            session.cycle_key()
        self.assertEqual(Reversed(session.session_key).load(), {"user": 1})

    def test_loaded_fields_can_be_pickled(self) -> None:
        self.assertEqual(pickle.loads(pickle.dumps(self.other.load())), {"user": 1, "cart": []})

    @override_settings(SESSION_COOKIE_AGE=200 * 365 * 86400)
    def test_long_default_lifetime(self) -> None:
        self.session.cycle_key()
        self.assertEqual(self.stored(), {"user": 1, "cart": []})

    def test_late_copy_of_creation(self) -> None:
        with mock.patch.object(cartwheel.Bucket, "put", autospec=True, side_effect=cartwheel.Bucket.put) as put:
            self.session.cycle_key()
        self.session.delete()
        first = put.call_args_list[0]
        cartwheel.Bucket.put(*first.args, **first.kwargs)
        self.assertEqual(self.stored(), {})

    def test_creation_with_unknown_outcome(self) -> None:
        def fail_once(*_: object, **__: object) -> None:
            patch.stop()
            raise cartwheel.UnknownOutcomeError("forgotten")

        patch = mock.patch.object(cartwheel.Bucket, "put", fail_once)
        patch.start()
        self.session.cycle_key()
        self.assertEqual(self.stored(), {"user": 1, "cart": []})

    def test_clear_without_load(self) -> None:
        self.other.clear()
        self.other.save()
        self.session.save()
        self.assertEqual(self.stored(), {})

    def test_equal_value_of_another_type(self) -> None:
        self.session["user"] = True
        self.session.save()
        self.assertIs(self.stored()["user"], True)

    def test_unknown_keys_are_replaced(self) -> None:
        for key in ("x" * 8000, "../../../\0\udc80", "short"):
            session = SessionStore(key)
            session.save()
            self.assertRegex(session.session_key, "^[a-z0-9]{32}$")

    def test_must_create(self) -> None:
        self.assertRaises(CreateError, self.other.save, must_create=True)

    def test_clearsessions(self) -> None:
        call_command("clearsessions")
        self.assertTrue(self.session.exists(self.key))

    def test_settings(self) -> None:
        self.assertEqual(list(settings.CARTWHEEL_CLIENT.buckets(type="consistent")), ["logins"])
        with mock.patch.object(settings, "CARTWHEEL_CLIENT", "a URL"):
            self.assertRaises(ImproperlyConfigured, SessionStore)
        with override_settings(CARTWHEEL_SESSION_LOGIN_FIELDS="user"):
            self.assertRaises(ImproperlyConfigured, SessionStore)
        with override_settings(CARTWHEEL_SESSION_REMOVAL_WINS="False"):
            self.assertRaisesRegex(ImproperlyConfigured, "True or False", SessionStore)
        with override_settings(CARTWHEEL_SESSION_REMOVAL_WINS=True, CARTWHEEL_SESSION_LOGIN_FIELDS=["user"]):
            self.assertRaisesRegex(ImproperlyConfigured, "either", SessionStore)


settings.configure(
    CARTWHEEL_CLIENT=cartwheel.Client(sys.argv.pop()),
    CARTWHEEL_SESSION_BUCKET="logins",
    INSTALLED_APPS=["django.contrib.sessions"],
    SECRET_KEY="test",
    SESSION_ENGINE="cartwheel.django",
)
django.setup()
unittest.main()
