"""Fixtures for tests against a real cluster, and against scripted responses."""

import itertools
import json
import os
import secrets
import socket
import threading
import time
import unittest
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from unittest import mock
from urllib.parse import parse_qsl, urlsplit

import cartwheel

# This many seconds only stop a test that hangs.
TIMEOUT = 120


def setting(name: str) -> str:
    if name not in os.environ:
        raise unittest.SkipTest(f"{name} is not set; run go test ./internal/testkit/e2e/clientpackages")
    return os.environ[name]


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.perf_counter() + TIMEOUT
    while not condition():
        if time.perf_counter() > deadline:
            raise AssertionError("the condition has not become true")
        threading.Event().wait(0.02)  # Some tests replace time.sleep and time.monotonic.


class ClusterTest(unittest.TestCase):
    """Gives each test a bucket of its own, and fails the test if a request causes an unexpected warning."""

    def setUp(self) -> None:
        self.endpoints = setting("TEST_ENDPOINTS").split(",")
        self.warnings: list[str] = []
        self.db = cartwheel.Client(self.endpoints, timeout=TIMEOUT, on_warning=self.warnings.append)
        self.addCleanup(self.db.close)
        self.name = secrets.token_hex(8)
        self.bucket = self.db.bucket(self.name)
        self.consistent = self.db.bucket(self.name, type="consistent")

    def tearDown(self) -> None:
        self.assertEqual(self.warnings, [])


# A node sends these codes with the texts that start in this way.
ERROR_CODES = {
    "not found": "not_found",
    "this node is not ready": "not_ready",
    "there is no such resource": "unknown_route",
}


@dataclass
class Scripted:
    """A response. A body that is a list is sent as lines of JSON. The status 0 loses the response."""

    status: int
    body: str | list[dict[str, Any]] = ""
    headers: dict[str, str] = field(default_factory=dict)
    from_node: bool = True

    def __post_init__(self) -> None:
        for start, code in ERROR_CODES.items():
            if self.from_node and isinstance(self.body, str) and self.body.startswith(start):
                self.headers = {"X-Cartwheel-Error-Code": code} | self.headers


LOST = Scripted(0)


def to_shortcut(response: Scripted, method: str) -> Scripted:
    """Turn the JSON document of a key into the response that a node sends to a HEAD, or to a GET of the raw value."""
    if not isinstance(response.body, list):
        return response
    [document] = response.body
    headers = {"X-Cartwheel-Context": document.get("context", "c"), "X-Cartwheel-Version": document.get("version", "")}
    if document["status"] == 200 or method == "HEAD":
        return Scripted(document["status"], document.get("value", ""), headers | response.headers)

    error = {"code": "not_found", "context": "c", **document}
    return Scripted(document["status"], json.dumps(error), {"Content-Type": "application/json"} | response.headers)


@dataclass
class Received:
    method: str
    path: str
    query: dict[str, str]
    headers: dict[str, str]
    body: bytes
    server_port: int
    connection: socket.socket


class ScriptedTest(unittest.TestCase):
    """Runs a client without pauses against two servers, which take their responses from one script.

    The client's clocks stand still unless the test moves them, so a slow machine causes no timeout, probe or
    speculative retry. When a wait for a socket times out, the client looks at its clock and keeps waiting.
    """

    def setUp(self) -> None:
        self.script: list[Scripted | Callable[[], Scripted]] = []
        self.received: list[Received] = []
        self.urls = [self.start_server(), self.start_server()]
        self.db = cartwheel.Client(self.urls, timeout=TIMEOUT, retries=1)
        self.addCleanup(self.db.close)
        self.bucket = self.db.bucket("b")
        self.sleep = mock.patch("time.sleep").start()
        self.clock = mock.patch("time.monotonic", return_value=1).start()
        mock.patch("time.time", return_value=time.time()).start()
        mock.patch("asyncio.BaseEventLoop.time", time.perf_counter).start()  # The event loop keeps the real time.
        self.addCleanup(mock.patch.stopall)
        self.has_ended = threading.Event()
        self.addCleanup(self.has_ended.set)

    def let_time_pass(self) -> None:
        """Advance the clock by a millisecond whenever the client looks at it."""
        self.clock.side_effect = itertools.count(self.clock.return_value, 0.001).__next__

    def hang(self) -> Scripted:
        self.has_ended.wait()
        return LOST

    def tearDown(self) -> None:
        self.assertEqual(self.script, [], "the client has made too few requests")

    def start_server(self) -> str:
        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def handle(self) -> None:
                with suppress(ConnectionError):  # The client resets a connection whose response it rejects.
                    super().handle()

        for method in ("GET", "HEAD", "PUT", "POST", "DELETE"):
            setattr(Handler, f"do_{method}", lambda handler: self.respond(handler))
        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        thread = threading.Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        self.addCleanup(server.server_close)
        self.addCleanup(thread.join)
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"

    def respond(self, handler: BaseHTTPRequestHandler) -> None:
        if urlsplit(handler.path).path == "/ping":  # Probes take no step of the script.
            handler.send_response_only(204)
            handler.end_headers()
            return
        body = handler.rfile.read(int(handler.headers.get("Content-Length", 0)))
        url = urlsplit(handler.path)
        query = dict(parse_qsl(url.query))
        port = handler.connection.getsockname()[1]
        headers = dict(handler.headers)
        self.received.append(Received(handler.command, url.path, query, headers, body, port, handler.connection))
        step = self.script.pop(0) if self.script else Scripted(400, "the script has ended")
        response = step() if callable(step) else step
        if response == LOST:
            handler.close_connection = True
            return
        if handler.command == "HEAD" or ("Cache-Control" in headers and "format" not in query):
            response = to_shortcut(response, handler.command)
        text = response.body
        if isinstance(text, list):
            text = "".join(json.dumps(line) + "\n" for line in text)
        handler.send_response_only(response.status)
        if response.from_node and "X-Cartwheel-Receipt" not in response.headers:
            handler.send_header("X-Cartwheel-Receipt", "replicas=2")
        for name, value in {"Content-Length": str(len(text)), **response.headers}.items():
            handler.send_header(name, value)
        handler.end_headers()
        if handler.command != "HEAD":
            handler.wfile.write(text.encode())
