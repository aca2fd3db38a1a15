"""A web server that keeps the calls which it gets, and what the scripts for clients share."""

import queue
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer

WAIT_SECONDS = 20

Call = tuple[dict[str, str], bytes]


class Receiver:
    def __init__(self) -> None:
        calls: queue.Queue[Call] = queue.Queue()

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                calls.put((dict(self.headers), body))
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        server = HTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.calls = calls
        self.url = f"http://127.0.0.1:{server.server_port}/"

    def next_call(self) -> Call:
        return self.calls.get(timeout=WAIT_SECONDS)


def schedule_in(seconds: int) -> str:
    return f"@at {datetime.now(UTC) + timedelta(seconds=seconds):%FT%TZ}"


def wait_for_receipt(search: Callable[[], bytes]) -> None:
    """Waits until the entries that `search` returns say that the receiver has got the call."""
    deadline = time.monotonic() + WAIT_SECONDS
    while b"has succeeded with the status 204, at attempt 1" not in search():
        assert time.monotonic() < deadline, search()
        time.sleep(0.1)
