"""The part of the API of GitHub, Gitea and Forgejo that deals with comments and labels, on a real port."""

import json
import re
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

from metalswarm.commands.review.approval import LABEL

TOKEN = "token-of-the-run"
_PAGE = 2
_OUTSIDE = "http://127.0.0.1:9"
_ROUTE = re.compile(
    r"/repos/acme/metal/(issues|pulls|statuses)(?:/(comments|\d+))?"
    r"(?:/(comments|commits|labels|timeline|\d+))?(?:/([^/]+))?$"
)


@dataclass
class Comment:
    """Comment in a pull request.

    :ivar changed: second of the last change.
    """

    pull: int
    body: str
    by: str
    changed: int


@dataclass
class Github:
    """Pull requests of one repository. Each change takes place a second after the last one.

    :ivar gitea: answer as Gitea 1.26 and Forgejo do: the newest commit comes first, labels have numbers, the timeline
        has another form and no links to its pages, and the links of other lists have the address that the users of
        Gitea see.
    :ivar merged: commit of the merge, by pull request.
    :ivar heads: newest commit, by pull request.
    :ivar pushed: newest commit of the branch after the merge, if it has more.
    :ivar opened: who has opened it, by pull request; ada if it is not here.
    :ivar committed: who has written its newest commit; the same person if it is not here.
    :ivar labelled: changes of labels: pull request, name, who, second, and True for an added one.
    :ivar requests: of the clients, as "PATCH issues/comments/1".
    :ivar proposed: pull requests that a client has opened.
    :ivar checks: name and state that a client has set, by commit.
    :ivar pushed_commit: returns the newest commit of a branch.
    """

    url: str = ""
    gitea: bool = False
    comments: dict[int, Comment] = field(default_factory=dict)
    merged: dict[int, str] = field(default_factory=dict)
    heads: dict[int, str] = field(default_factory=dict)
    pushed: dict[int, str] = field(default_factory=dict)
    opened: dict[int, str] = field(default_factory=dict)
    committed: dict[int, str] = field(default_factory=dict)
    labelled: list[tuple[int, str, str, int, bool]] = field(default_factory=list)
    requests: list[str] = field(default_factory=list)
    proposed: list[dict[str, Any]] = field(default_factory=list)
    checks: dict[str, tuple[str, str]] = field(default_factory=dict)
    pushed_commit: Callable[[str], str] = lambda branch: "head"
    second: int = 0

    @property
    def bot(self) -> str:
        """Account of a run's token."""
        return "gitea-actions" if self.gitea else "github-actions[bot]"

    def add(self, pull: int, text: str, by: str = "") -> int:
        """Add a comment, of the bot if nobody is named, and return its id."""
        key = 1 + max(self.comments, default=0)
        self.comments[key] = Comment(pull, text, by or self.bot, self._tick())
        return key

    def label(self, pull: int, name: str = LABEL, by: str = "bob") -> None:
        """Add a label."""
        self.labelled.append((pull, name, by, self._tick(), True))

    def labels(self, pull: int) -> list[str]:
        """Return the labels of a pull request."""
        last = {name: added for of, name, _, _, added in self.labelled if of == pull}
        return [name for name, added in last.items() if added]

    def texts(self, pull: int = 7) -> list[str]:
        """Return the comments of a pull request."""
        return [comment.body for comment in self.comments.values() if comment.pull == pull]

    def answer(self, method: str, parts: tuple[str | None, ...], query: dict[str, list[str]], body: Any) -> Any:
        """Return a status and a value; a list is sent in pages."""
        match (method, *parts):
            case ("GET", "issues", None, None, None):
                return 200, [
                    {"number": pull, "pull_request": {"merged_at": "2026-12-01T00:00:00Z"}, "labels": self._shown(pull)}
                    for pull in sorted({*self.merged}, reverse=True)
                    if query["labels"][0] in self.labels(pull)
                ]
            case ("POST", "statuses", None, None, commit):
                self.checks[str(commit)] = (body["context"], body["state"])
                return 201, body
            case ("GET", "pulls", None, None, None):
                return 200, [pull for pull in self.proposed[::-1] if pull["state"] == query["state"][0]]
            case ("POST", "pulls", None, None, None):
                number = 100 + len(self.proposed)
                heads = {"ref": body["head"], "sha": self.pushed_commit(body["head"])}
                proposed = {
                    **body,
                    "number": number,
                    "html_url": f"{self.url}/{number}",
                    "head": heads,
                    "merged_at": None,
                }
                self.proposed.append({**proposed, "state": "open", "base": {"ref": body["base"]}})
                return 201, self.proposed[-1]
            case ("GET", "pulls", number, None, None):
                pull = int(number or 0)
                merge = self.merged.get(pull)
                sha = self.heads.get(pull, "head")
                found = {
                    "number": pull,
                    "merged": merge is not None,
                    "merge_commit_sha": merge,
                    "head": {"sha": self.pushed.get(pull, sha) if self.gitea else sha},
                    "user": {"login": self.opened.get(pull, "ada")},
                }
                return 200, found
            case ("GET", "pulls", number, "commits", None):
                pull = int(number or 0)
                author = self.committed.get(pull, self.opened.get(pull, "ada"))
                newest = {"sha": self.heads.get(pull, "head"), "author": {"login": author} if author else None}
                commits = [{"sha": "older", "author": {"login": "eve"}}, newest]
                return 200, commits[::-1] if self.gitea else commits
            case ("GET", "issues", number, "comments", None):
                return 200, [
                    {"id": key, "body": one.body, "user": {"login": one.by}, "updated_at": self._time(one.changed)}
                    for key, one in self.comments.items()
                    if one.pull == int(number or 0)
                ]
            case ("POST", "issues", number, "comments", None):
                return 201, {"id": self.add(int(number or 0), body["body"])}
            case ("PATCH" | "DELETE", "issues", "comments", key, None):
                if int(key or 0) not in self.comments:
                    return 404, {"message": "Not Found"}
                if method == "DELETE":
                    del self.comments[int(key or 0)]
                    return 204, None
                self.comments[int(key or 0)].body = body["body"]
                self.comments[int(key or 0)].changed = self._tick()
                return 200, {"id": key}
            case ("GET", "issues", number, "timeline", None):
                events = [self._event(*one[1:]) for one in self.labelled if one[0] == int(number or 0)]
                return 200, [*self._talk(), *events]
            case ("GET", "issues", number, "labels", None):
                return 200, self._shown(int(number or 0))
            case ("DELETE", "issues", number, "labels", key):
                shown = self._shown(int(number or 0))
                gone = [one["name"] for one in shown if str(one["id"] if self.gitea else one["name"]) == key]
                self.labelled += [(int(number or 0), name, self.bot, self._tick(), False) for name in gone]
                return (200, []) if gone else (422, {"message": "no such label"})
        return 404, {"message": "Not Found"}

    def account(self, method: str, path: str) -> Any:
        """Answer who the token belongs to. GitHub refuses the usual question."""
        if path == "/user":
            refusal = {"message": "Resource not accessible by integration"}
            return (200, {"id": -2, "login": self.bot}) if self.gitea else (403, refusal)
        return (200, {"data": {"viewer": {"login": self.bot}}}) if (method, path) == ("POST", "/graphql") else None

    def page(self, path: str, query: dict[str, list[str]], values: list[Any]) -> tuple[list[Any] | None, str]:
        """Return one page of a list, and its link to the next one."""
        if self.gitea and path.endswith("/comments"):
            return values, ""
        number = int(query.get("page", ["1"])[0])
        shown, left = values[(number - 1) * _PAGE : number * _PAGE], len(values) > number * _PAGE
        if self.gitea and path.endswith("/timeline"):
            return shown or None, ""
        rest = "&".join(f"{key}={values[0]}" for key, values in query.items() if key != "page")
        address = _OUTSIDE if self.gitea else self.url
        return shown, f'<{address}{path}?{rest}&page={number + 1}>; rel="next"' if left else ""

    def _tick(self) -> int:
        self.second += 1
        return self.second

    def _time(self, second: int) -> str:
        # Gitea answers in the time zone of its server.
        return f"2026-12-01T{'12' if self.gitea else '10'}:00:{second:02}{'+02:00' if self.gitea else 'Z'}"

    def _talk(self) -> list[Any]:
        """Return entries of the timeline that are not about labels."""
        if self.gitea:
            # The second one is about a deleted pull request.
            return [{"type": "pull_push", "user": {"login": "ada"}, "body": "{}", "label": None}, None]
        return [{"event": "committed", "sha": "older"}, {"event": "commented", "actor": {"login": "ada"}, "body": "1"}]

    def _event(self, name: str, by: str, second: int, added: bool) -> dict[str, Any]:
        shown: dict[str, Any] = {"label": {"name": name}, "created_at": self._time(second)}
        if self.gitea:
            return {**shown, "type": "label", "user": {"login": by}, "body": "1" if added else ""}
        return {**shown, "event": "labeled" if added else "unlabeled", "actor": {"login": by}}

    def _shown(self, pull: int) -> list[dict[str, Any]]:
        more = {} if self.gitea else {"node_id": "LA_1"}
        return [{"id": 70 + at, "name": name, **more} for at, name in enumerate(self.labels(pull))]


@contextmanager
def serve(github: Github) -> Iterator[Github]:
    """Serve the API until the end of the block."""

    class Handler(BaseHTTPRequestHandler):
        def _handle(self) -> None:
            split = urlsplit(self.path)
            route, query = _ROUTE.match(split.path), parse_qs(split.query)
            body = json.loads(self.rfile.read(int(self.headers.get("Content-Length") or 0)) or "null")
            github.requests.append(f"{self.command} {split.path.removeprefix('/repos/acme/metal/')}")
            if self.headers["Authorization"] != f"Bearer {TOKEN}":
                status, value = 401, {"message": "Bad credentials"}
            elif known := github.account(self.command, split.path):
                status, value = known
            elif route is None:
                status, value = 404, {"message": "Not Found"}
            else:
                status, value = github.answer(self.command, route.groups(), query, body)
            self.send_response(status)
            if isinstance(value, list) and self.command == "GET":
                value, link = github.page(split.path, query, value)
                if link:
                    self.send_header("Link", link)
            content = b"" if status == 204 else json.dumps(value).encode()
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_POST = do_PATCH = do_DELETE = _handle

        def log_message(self, format: str, *args: Any) -> None:
            """Write nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        github.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield github
        finally:
            server.shutdown()
