"""A shop that only counts its visits. Usage: app.py serve|migrate|report"""

import os
import signal
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from pg8000.native import Connection

GREETING = "Welcome to the shop"

# Each release runs all of these while the old version still serves, so they may only add.
MIGRATIONS = [
    "CREATE TABLE IF NOT EXISTS visits (at timestamptz DEFAULT now())",
    "CREATE TABLE IF NOT EXISTS reports (at timestamptz DEFAULT now(), visits bigint)",
]


def connect():
    return Connection("postgres", host="db", password=os.environ["DB_PASSWORD"], timeout=10)


def front_page():
    with connect() as db:
        db.run("INSERT INTO visits DEFAULT VALUES")
        [[visits, reports]] = db.run("SELECT (SELECT count(*) FROM visits), (SELECT count(*) FROM reports)")
    return f"{GREETING}. Visits: {visits}. Reports: {reports}.\n"


class Shop(BaseHTTPRequestHandler):
    def do_GET(self):
        # The health check does not ask the database, because a restart would not bring that back.
        # The managers check the site too, which is no visit.
        is_check = self.path == "/health" or self.headers["User-Agent"] == "metalswarm"
        page = "ok\n" if is_check else front_page()
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.end_headers()
        self.wfile.write(page.encode())


def serve():
    with ThreadingHTTPServer(("", 8000), Shop) as server:
        # Docker stops a task with SIGTERM. Open requests still finish.
        server.daemon_threads = False
        signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
        server.serve_forever()


def migrate():
    with connect() as db:
        for statement in MIGRATIONS:
            db.run(statement)


def report():
    with connect() as db:
        db.run("INSERT INTO reports (visits) SELECT count(*) FROM visits WHERE at > now() - interval '1 day'")


if __name__ == "__main__":
    {"serve": serve, "migrate": migrate, "report": report}[sys.argv[1]]()
