"""Runs each request's body as one transaction, on a new connection with the options of docs/data/postgres.md."""

import json
import time
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

OPTIONS = "connect_timeout=2 tcp_user_timeout=5000 keepalives_idle=2 keepalives_interval=1"


class Gateway(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            with closing(psycopg2.connect(OPTIONS)) as connection, connection, connection.cursor() as cursor:
                cursor.execute(request["sql"])
                status, answer = 200, json.dumps(cursor.fetchall() if cursor.description else [])
                time.sleep(request["idle"])
        except psycopg2.Error as error:
            status, answer = 500, str(error)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(answer.encode())

    def log_message(self, *_: object) -> None:
        pass


ThreadingHTTPServer.request_queue_size = 200
ThreadingHTTPServer(("", 8080), Gateway).serve_forever()
