"""Tests of the session engine's methods. The argument is the URL of a node."""

import marshal
import pickle
import sys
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

    def test_parallel_cycle_key_does_not_restore_a_withdrawn_permission(self) -> None:
        self.replace({"user": 1, "admin_until": 1, "is_staff": True, "auth": {"token": "a"}})
        reader, extender = SessionStore(self.key), SessionStore(self.key)
        reader["theme"] = "dark"
        extender["admin_until"] = 2
        self.replace({"user": 1, "is_staff": False, "auth": {}})
        self.other.cycle_key()

        reader.cycle_key()

        self.assertEqual(SessionStore(reader.session_key).load(), {"user": 1, "theme": "dark"})
        self.assertRaisesRegex(UpdateError, "admin_until", extender.cycle_key)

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
        self.assert_refused(other)

    def test_long_lived_object_repeats_a_removed_notice_only_after_a_reload(self) -> None:
        self.session["notice"] = "a"
        self.session.save()
        self.replace({})
        self.session["notice"] = "a"
        self.assert_refused(self.session)

        self.session.load()  # This returns the stored fields, but the object keeps its own.
        self.assert_refused(self.session)

        reloaded = SessionStore(self.key)
        reloaded["notice"] = "a"
        reloaded.save()
        self.assertEqual(self.stored(), {"notice": "a"})

    def test_refused_save_stores_nothing(self) -> None:
        self.other.update({"user": 2, "theme": "dark"})
        del self.other["cart"]
        del self.session["user"]
        self.session.save()
        self.assert_refused(self.other)
        for user in (1, 2):
            self.other["user"] = user
            self.assert_refused(self.other)

    def test_withdrawn_permission_stays_removed(self) -> None:
        self.replace({"_auth_user_id": "1", "admin_until": 1})
        late = SessionStore(self.key)
        late["theme"] = "dark"
        self.replace({"_auth_user_id": "1"})
        late.save()

        late["admin_until"] = 2
        self.assertRaisesRegex(UpdateError, "admin_until", late.save)
        self.assertRaisesRegex(UpdateError, "admin_until", late.cycle_key)
        self.assertEqual(self.stored(), {"_auth_user_id": "1", "theme": "dark"})

    def test_clear_does_not_let_a_request_undo_a_logout(self) -> None:
        user = self.other["user"]
        del self.session["user"]
        self.session.save()

        self.other.clear()
        self.other["user"] = user

        self.assert_refused(self.other)
        self.assertRaises(UpdateError, self.other.cycle_key)

    def test_assignment_does_not_undo_a_logout(self) -> None:
        for login, logout, late in (
            ({"is_logged_in": True}, {"is_logged_in": False}, {"is_logged_in": True}),
            ({"_auth_user_id": "1", "token": "a"}, {"_auth_user_id": "2"}, {"token": "b"}),
            ({"auth": {"user": 1, "seen": 1}}, {"auth": {"seen": 2}}, {"auth": {"user": 1, "seen": 2}}),
            ({"auth": {"user": 1}}, {"auth": "anonymous"}, {"auth": {"user": 1}}),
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
        self.replace({"notice": "b"})
        self.session["count"] = 1
        with mock.patch.object(self.session, "encode", assign):
            self.session.save()
        self.session.save()
        self.assertEqual(self.stored(), {"count": 1, "notice": "a"})

    @override_settings(SESSION_SERIALIZER="__main__.MarshalSerializer")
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

    def test_values_that_differ_from_their_copies(self) -> None:
        for serializer, value in (
            (settings.SESSION_SERIALIZER, float("nan")),
            ("__main__.MarshalSerializer", {"scores": [float("nan")]}),
            ("__main__.PickleSerializer", Account()),
        ):
            with self.subTest(serializer=serializer), override_settings(SESSION_SERIALIZER=serializer):
                first = SessionStore()
                first.update({"user": value, "cart": 1})
                first.save()

                # An unchanged value that was removed is no reason to refuse the save.
                late = SessionStore(first.session_key)
                late.update({"cart": 2, "score": value})
                del first["user"]
                first.save()
                late.save()

                stored = SessionStore(late.session_key).load()
                self.assertEqual(repr(stored), repr({"cart": 2, "score": value}))

    def replace(self, fields: dict[str, Any]) -> None:
        self.other.clear()
        self.other.update(fields)
        self.other.save()

    def assert_refused(self, session: SessionStore) -> None:
        before = self.stored()
        self.assertRaises(UpdateError, session.save)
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


settings.configure(
    CARTWHEEL_CLIENT=cartwheel.Client(sys.argv.pop()),
    CARTWHEEL_SESSION_BUCKET="logins",
    INSTALLED_APPS=["django.contrib.sessions"],
    SECRET_KEY="test",
    SESSION_ENGINE="cartwheel.django",
)
django.setup()
unittest.main()
