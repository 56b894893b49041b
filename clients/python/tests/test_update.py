"""An update loses neither a change nor an attribute."""

import gzip
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import datetime, timedelta, timezone
from http.client import HTTPConnection
from typing import Any
from unittest import mock

from support import TIMEOUT, ClusterTest

import cartwheel
from cartwheel._entry import newest

ATTRIBUTES = {
    "Content-Type": "application/vnd.shop+json",
    "X-Cartwheel-Expires": "+1h",
    "X-Cartwheel-Meta-Owner": "änna".encode(),
    "X-Cartwheel-Index-Team_bin": "red,ish, blue",
    "Link": '</buckets/teams/keys/red>; riaktag="team"',
}


class UpdateTest(ClusterTest):
    def setUp(self) -> None:
        super().setUp()
        self.merging = self.db.bucket(self.name, merge=max)

    def store(self, bucket_type: str, body: bytes, headers: dict[str, Any]) -> None:
        with closing(HTTPConnection(self.endpoints[0].removeprefix("http://"))) as connection:
            connection.request("PUT", f"/v1/types/{bucket_type}/buckets/{self.name}/keys/k", body, headers)
            self.assertEqual(connection.getresponse().status, 204)

    def test_an_update_that_cannot_merge_fails_before_its_change(self) -> None:
        change = mock.Mock()
        rules = [{"resolve": rule} for rule in ("lww", "siblings", "json_merge")]
        for options in ({}, *rules, {"consistency": "quorum", "r": 1}):
            with self.subTest(options), self.assertRaisesRegex(cartwheel.RequestError, 'type="consistent".*merge='):
                self.db.bucket(self.name, **options).update("k", change)

        self.bucket.set_properties({"allow_mult": False})
        self.assertRaisesRegex(cartwheel.RequestError, "only the last write", self.merging.update, "k", change)
        change.assert_not_called()

    def test_a_rule_does_not_hide_a_concurrent_update_from_the_merge_function(self) -> None:
        both_have_read = threading.Barrier(2, timeout=TIMEOUT)

        def add(tag: str) -> None:
            def change(tags: list[str]) -> list[str]:
                both_have_read.wait()
                return [*tags, tag]

            bucket.update("k", change, default=[])

        self.bucket.set_properties({"resolve": "lww"})
        bucket = self.db.bucket(self.name, merge=lambda siblings: sorted(set().union(*siblings)), resolve="lww")
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(add, "ab"))

        self.assertEqual(bucket.update("k", lambda tags: [*tags, "c"]), ["a", "b", "c"])

    def test_a_rule_that_merges_is_enough(self) -> None:
        for tag in "ab":
            self.bucket.put("k", [tag], context="")
        self.assertEqual(self.bucket.update("k", lambda tags: [*tags, "c"], resolve="union"), ["a", "b", "c"])

    def test_the_attributes_stay(self) -> None:
        atomic_with_merge = self.db.bucket(self.name, type="consistent", merge=max)
        cases = [("default", self.merging), ("consistent", self.consistent), ("consistent", atomic_with_merge)]
        for bucket_type, bucket in cases:
            self.store(bucket_type, b"1", ATTRIBUTES)
            [before] = bucket.batch().get("k").execute()[0].siblings

            bucket.update("k", lambda count: count + 1)

            [after] = bucket.batch().get("k").execute()[0].siblings
            self.assertEqual(after.indexes, {"team_bin": ["red,ish", "blue"]})
            self.assertEqual(vars(after), vars(before) | {"data": b"2", "last_modified": after.last_modified})

    def test_a_ttl_renews_or_clears_the_expiry_time(self) -> None:
        self.merging.put("k", 1, ttl=3600)
        expected = datetime.now(timezone.utc) + timedelta(days=1)

        self.merging.update("k", abs, ttl=timedelta(days=1))
        self.assertAlmostEqual(self.merging.fetch("k").expires, expected, delta=timedelta(hours=1))

        self.merging.update("k", abs, ttl="never")
        self.assertIsNone(self.merging.fetch("k").expires)

    def test_the_latest_expiry_time_of_the_siblings_stays(self) -> None:
        for key, ttls in [("expiring", [7200, 3600]), ("permanent", [None, 3600])]:
            for value, ttl in enumerate(ttls):
                self.merging.put(key, value, ttl=ttl, context="")
            [expected] = [sibling.expires for sibling in self.merging.fetch(key).siblings if sibling.data == b"0"]

            self.merging.update(key, abs)

            self.assertEqual(self.merging.fetch(key).expires, expected)

    def test_the_newest_sibling(self) -> None:
        dates = ["Fri, 01 Jan 2027 00:00:00", "Thu, 01 Apr 2027 00:00:01", "Thu, 31 Dec 2026 23:59:59"]
        siblings = [cartwheel.Sibling(b"", "", "", None, last_modified=f"{date} GMT") for date in dates]
        self.assertIs(newest(siblings), siblings[1])

    def test_the_bytes_always_match_the_content_type_and_the_encoding(self) -> None:
        latin, packed = "text/html; charset=iso-8859-1", gzip.compress(b"tea", mtime=0)
        for old, value, expected in [
            ((b"a", latin, ""), "é", (b"\xe9", latin, "")),
            ((b"a", latin, ""), "€", ("€".encode(), "text/html; charset=utf-8", "")),
            ((b"a", "text/html", ""), [1], (b"[1]", "application/json", "")),
            ((b"a", "text/html", ""), b"\xff", (b"\xff", "application/octet-stream", "")),
            ((b'"a"', "application/json", ""), "b", (b'"b"', "application/json", "")),
            ((b"{}", "application/json", ""), "b", (b"b", "text/plain", "")),
            ((b"a", "image/png", ""), b"b", (b"b", "image/png", "")),
            ((packed, "text/html", "gzip"), packed, (packed, "text/html", "gzip")),
            ((packed, "text/html", "gzip"), b"tea", (b"tea", "text/html", "")),
            ((packed, "text/html", "gzip"), "tea", (b"tea", "text/html", "")),
        ]:
            with self.subTest(old=old, value=value):
                body, content_type, encoding = old
                coding = {"Content-Encoding": encoding} if encoding else {}
                self.store("consistent", body, {"Content-Type": content_type, **coding})

                self.consistent.update("k", mock.Mock(return_value=value))

                [stored] = self.consistent.fetch("k").siblings
                self.assertEqual((stored.data, stored.content_type, stored.content_encoding), expected)
