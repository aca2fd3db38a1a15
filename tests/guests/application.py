"""An application that orders a callback each second, and takes two seconds to respond to each.

    application.py ADDRESS API_URL

It listens at ADDRESS:9000, and orders with the token in the file `token` until the file `stop`
exists. Then it creates `stopped`. The files `ordered`, `arrived` and `completed` get the name of
each callback, and `messages` gets the notifications.
"""

import http.client
import http.server
import json
import select
import sys
import threading
import time
import urllib.request
from pathlib import Path

CALL_S = 2
AHEAD_S = 5
ORDERS_MAX = 3600
ADDRESS = sys.argv[1]
API_URL = sys.argv[2]


def record(file, line):
    with open(file, "a", encoding="utf-8") as stream:
        stream.write(f"{line}\n")


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if self.path == "/message":
            record("messages", body)
        else:
            record("arrived", body)
            closed, _, _ = select.select([self.connection], [], [], CALL_S)
            if closed:
                return
            record("completed", body)
        self.send_response(204)
        self.end_headers()


def order(name):
    due = time.gmtime(time.time() + AHEAD_S)
    # Retries would hide a failed call, and run_on would hide a wrong default.
    job = {
        "name": name,
        "schedule": time.strftime("@at %Y-%m-%dT%H:%M:%SZ", due),
        "ephemeral": True,
        "start_deadline": "10m",
        "executor": "http",
        "executor_config": {"method": "POST", "url": f"http://{ADDRESS}:9000/call", "body": name},
    }
    token = Path("token").read_text(encoding="ascii").strip()
    headers = {"Authorization": f"Bearer {token}", "Idempotency-Key": name}
    request = urllib.request.Request(f"{API_URL}/v1/jobs", json.dumps(job).encode(), headers)
    record("ordered", name)
    for _ in range(600):
        try:
            urllib.request.urlopen(request, timeout=10).close()
            return
        except (OSError, http.client.HTTPException) as error:
            record("repeated", f"{name}: {error}")
            time.sleep(1)


def main():
    server = http.server.ThreadingHTTPServer((ADDRESS, 9000), Receiver)
    threading.Thread(target=server.serve_forever).start()
    for number in range(ORDERS_MAX):
        if Path("stop").exists():
            break
        order(f"call-{number}")
        time.sleep(1)
    Path("stopped").touch()
    threading.Event().wait()


main()
