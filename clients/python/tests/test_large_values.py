"""The timeout of a large put."""

import threading
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer

import cartwheel


class EchoTarget(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.wfile.write(f"HTTP/1.0 400 Bad Request\r\nContent-Length: {len(self.path)}\r\n\r\n{self.path}".encode())


class LargeValuesTest(unittest.TestCase):
    def test_only_the_default_timeout_grows(self) -> None:
        server = HTTPServer(("127.0.0.1", 0), EchoTarget)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        self.addCleanup(server.server_close)
        self.addCleanup(thread.join)
        self.addCleanup(server.shutdown)

        urls = [f"http://127.0.0.1:{server.server_port}"]
        with cartwheel.Client(urls) as default, cartwheel.Client(urls, timeout=10) as explicit:
            for db, size, sent in (default, 1 << 20, 10000), (default, 2 << 20, 60000), (explicit, 2 << 20, 10000):
                with self.assertRaisesRegex(cartwheel.RequestError, f"timeout={sent}"):
                    db.bucket("b").put("k", bytes(size), context="c")
