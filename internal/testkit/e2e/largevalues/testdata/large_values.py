"""Writes and reads values of 8 MB in every way that has its own encoding."""

import os

import cartwheel

values: dict[str, bytes | str] = {"random": os.urandom(8_000_000), "zeros": "\0" * 8_000_000}
with cartwheel.Client([os.environ["CARTWHEEL_ENDPOINT"]]) as db:
    bucket = db.bucket("python")
    bucket.put("zeros", values["zeros"], content_type="text/plain")
    bucket.batch().put("random", values["random"]).execute()

    assert {key: bucket.get(key) for key in values} == values
    assert {entry.key: entry.value for entry in bucket.batch().get("random").get("zeros").execute()} == values
    events = bucket.watch("all", follow=False)
    assert {event.key: event.value for event in events if isinstance(event, cartwheel.Entry)} == values
