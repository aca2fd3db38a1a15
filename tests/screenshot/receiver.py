"""receiver.py ADDRESS: responds to each request at port 8000 with the status 500."""

import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


class Broken(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(500)
        self.end_headers()


HTTPServer((sys.argv[1], 8000), Broken).serve_forever()
