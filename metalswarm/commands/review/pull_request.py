"""Comments and labels of pull requests on GitHub, Gitea and Forgejo, through the API that they share."""

import ssl
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from itertools import count
from typing import Any

import httpx

from metalswarm.commands.review.approval import LABEL, Label, Loss, Verdict, comment_mark, decide
from metalswarm.errors import InputError, MetalError
from metalswarm.logs.logged_http import LoggedClient
from metalswarm.masking import masked

_SECONDS = 30.0
_VERSION = "2022-11-28"
_VARIABLES = ("GITHUB_API_URL", "GITHUB_REPOSITORY", "GITHUB_TOKEN")
_GONE = (httpx.codes.NOT_FOUND,)


@dataclass(frozen=True)
class Comment:
    """Comment of this bot.

    :ivar written: time of its last change.
    """

    id: int
    body: str
    written: str


class Repository:
    """A repository with pull requests.

    :param api: address of the API.
    :param name: owner and name of the repository.
    :param graphql: address of GitHub's second API; empty on other forges.
    """

    def __init__(self, api: str, name: str, token: str, graphql: str = "") -> None:
        self._api, self._graphql = api.rstrip("/"), graphql
        tls = httpx.create_ssl_context()
        # The strict mode refuses a team's own authority that git and the runner accept.
        tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
        self._client = LoggedClient(
            verify=tls,
            base_url=f"{self._api}/repos/{name}/",
            headers={
                "Authorization": f"Bearer {token}",
                "Accept": "application/json",
                "X-GitHub-Api-Version": _VERSION,
            },
            timeout=_SECONDS,
            follow_redirects=True,
        )

    @classmethod
    def of_run(cls, env: Mapping[str, str]) -> Repository:
        """Return the repository of a CI run.

        :raises InputError: a variable is missing.
        """
        missing = [f"{name}: is not set; allowed: as in GitHub Actions" for name in _VARIABLES if not env.get(name)]
        if missing:
            raise InputError(missing, next_step="outside such a CI, use `--markdown` and `--erase`")
        api, name, token = (env[variable] for variable in _VARIABLES)
        return cls(api, name, token, env.get("GITHUB_GRAPHQL_URL", ""))

    @cached_property
    def account(self) -> str:
        """Login of the token's account, which writes the comments."""
        response = self._ask("GET", f"{self._api}/user", accepted=(httpx.codes.FORBIDDEN,) if self._graphql else ())
        if response.is_success:
            return str(response.json()["login"])
        # The token of a run on GitHub may not ask the first API who it is.
        answer = self._ask("POST", self._graphql, json={"query": "{viewer{login}}"}).json()
        return str(answer["data"]["viewer"]["login"])

    def open_pull(self, prefix: str) -> dict[str, Any] | None:
        """Return an open pull request from a branch whose name begins so; None without one."""
        pulls = self._pages("pulls", state="open")
        return next((pull for pull in pulls if pull["head"]["ref"].startswith(prefix)), None)

    def declined_pull(self, branch: str, title: str) -> dict[str, Any] | None:
        """Return the newest pull request from a branch if it has this title, and was closed without a merge."""
        closed = self._pages("pulls", state="closed", sort="created", direction="desc")
        newest = next((pull for pull in closed if pull["head"]["ref"] == branch), None)
        return newest if newest and newest["title"] == title and not newest["merged_at"] else None

    def create_pull(self, branch: str, base: str, title: str, body: str) -> dict[str, Any]:
        """Open a pull request, and return it."""
        wanted = {"head": branch, "base": base, "title": masked(title), "body": masked(body)}
        return dict(self._ask("POST", "pulls", json=wanted).json())

    def set_check(self, commit: str, *, passed: bool) -> bool:
        """Set the required check of the workflow Preview. Return False if the token may not."""
        context = "preview" if self._graphql else "Preview / preview (pull_request)"
        status = {"context": context, "state": "success" if passed else "failure", "description": "Nightly plan"}
        return self._ask("POST", f"statuses/{commit}", accepted=(httpx.codes.FORBIDDEN,), json=status).is_success

    def comments(self, number: int, stack: str) -> list[Comment]:
        """Return the comments that this bot has written about a stack. Copies by other people do not count."""
        return [
            Comment(int(one["id"]), one["body"], one["updated_at"])
            for one in self._pages(f"issues/{number}/comments")
            if one["user"]["login"] == self.account and one["body"].startswith(comment_mark(stack))
        ]

    def write_comment(self, number: int, before: Collection[Comment], text: str) -> None:
        """Rewrite the first of the given comments, or add one. Delete the others, and with an empty text all."""
        written = False
        for comment in before:
            path = f"issues/comments/{comment.id}"
            if text and not written:
                # It may have been deleted since.
                written = self._ask("PATCH", path, accepted=_GONE, json={"body": text}).is_success
            else:
                self._ask("DELETE", path, accepted=_GONE)
        if text and not written:
            self._ask("POST", f"issues/{number}/comments", json={"body": text})

    def label(self, number: int) -> Label | None:
        """Return the label that approves erased disks; None if the pull request does not have it."""
        found = None
        for event in self._timeline(number):
            if (event.get("label") or {}).get("name") != LABEL:
                continue
            # GitHub names the event. Gitea and Forgejo have one type for both, with a text if the label was added.
            added = event["event"] == "labeled" if "event" in event else bool(event["body"])
            who = event.get("actor") or event.get("user") or {}
            found = Label(str(who.get("login", "")), event["created_at"]) if added else None
        return found

    def remove_label(self, number: int) -> None:
        """Remove the label that approves erased disks."""
        for label in self._pages(f"issues/{number}/labels"):
            if label["name"] == LABEL:
                # GitHub removes a label by its name, Gitea by its number. Only GitHub's have a `node_id`.
                key = label["name" if "node_id" in label else "id"]
                self._ask("DELETE", f"issues/{number}/labels/{key}", accepted=_GONE)

    def is_merged(self, number: int) -> bool:
        """Check whether a pull request is merged."""
        return bool(self._ask("GET", f"pulls/{number}").json()["merged"])

    def authors(self, number: int) -> frozenset[str]:
        """Return who has opened a pull request, and who has written its newest commit, if the forge knows them."""
        pull = self._ask("GET", f"pulls/{number}").json()
        newest = [one for one in self._pages(f"pulls/{number}/commits") if one["sha"] == pull["head"]["sha"]]
        people = (pull["user"], *(one.get("author") for one in newest))
        return frozenset(str(one["login"]) for one in people if one)

    def approved_hosts(self, stack: str, commits: Collection[str]) -> frozenset[str]:
        """Return the hosts whose disks may be erased, according to the approved comments of merged pull requests.

        :param commits: merges that count.
        """
        found: set[str] = set()
        for issue in self._pages("issues", state="closed", labels=LABEL):
            # Gitea ignores a filter by a label that it does not know.
            if not issue.get("pull_request") or LABEL not in {label["name"] for label in issue["labels"]}:
                continue
            pull = self._ask("GET", f"pulls/{issue['number']}").json()
            if pull["merged"] and pull["merge_commit_sha"] in commits:
                newest = self._newest_commit(pull)
                for comment in self.comments(issue["number"], stack):
                    loss = Loss.read(comment.body)
                    if loss and loss.approver and loss.commit == newest:
                        found |= loss.hosts
        return frozenset(found)

    def _newest_commit(self, merged: Mapping[str, Any]) -> str:
        """Return the newest commit of a merged pull request."""
        if self._graphql:
            return str(merged["head"]["sha"])
        # Gitea and Forgejo name the newest commit of the branch, which may have more by now. Their list begins with
        # the newest one.
        return str(next(self._pages(f"pulls/{merged['number']}/commits"))["sha"])

    def _timeline(self, number: int) -> Iterator[dict[str, Any]]:
        """Yield the events of a pull request, oldest first."""
        for page in count(1):
            # Gitea and Forgejo have no link to the next page. They write `null` for an empty page, and for an event
            # about something that is deleted.
            events = self._ask("GET", f"issues/{number}/timeline", params={"per_page": "100", "page": str(page)}).json()
            if not events:
                return
            yield from filter(None, events)

    def _pages(self, path: str, **params: str) -> Iterator[dict[str, Any]]:
        query: Mapping[str, str] = {"per_page": "100", **params}
        while query:
            response = self._ask("GET", path, params=query)
            yield from response.json()
            # The link of Gitea and Forgejo has an address for browsers, which a runner may not reach.
            query = httpx.URL(response.links.get("next", {}).get("url", "")).params

    def _ask(self, method: str, path: str, *, accepted: Collection[int] = (), **kw: Any) -> httpx.Response:
        """Send a request.

        :param accepted: status codes of errors that the caller handles.
        :raises MetalError: no answer, or a refusal.
        """
        shown = f"{method} {self._client.base_url.join(path)}"
        try:
            response = self._client.request(method, path, **kw)
        except httpx.TransportError as error:
            raise MetalError(
                "the API for pull requests does not answer",
                tried=[shown],
                seen=str(error) or type(error).__name__,
                next_step="check GITHUB_API_URL, and run the job again",
            ) from None
        if response.is_error and response.status_code not in accepted:
            raise MetalError(
                "the API for pull requests refused a request",
                tried=[shown],
                seen=f"{response.status_code}: {response.text.strip()[:300]}",
                next_step="give the job's token the permission to write pull requests. To open one, GitHub also needs "
                "`Allow GitHub Actions to create and approve pull requests` in the settings of the repository",
            )
        return response


class StackComment:
    """The comment of a stack.

    :param number: of the pull request.
    """

    def __init__(self, repository: Repository, number: int, stack: str) -> None:
        self._repository, self._number = repository, number
        self._before = repository.comments(number, stack)

    def decide(self, loss: Loss) -> Verdict:
        """Decide whether the pull request may erase disks. Remove a label that was set for something else.

        Call this before :meth:`write`: a run that is cancelled in between must not leave the label beside a comment
        that names more hosts.
        """
        if not loss.hosts:
            return Verdict(loss)
        first = next(iter(self._before), None)
        verdict = decide(
            loss,
            known=Loss.read(first.body) if first else None,
            written=first.written if first else "",
            label=self._repository.label(self._number),
            # A label that a workflow sets is nobody's approval.
            authors=self._repository.authors(self._number) | {self._repository.account},
        )
        if not verdict.keeps_label:
            self._repository.remove_label(self._number)
        return verdict

    def write(self, text: str) -> None:
        """Replace the text. An empty one deletes the comment."""
        text = masked(text)
        if [comment.body for comment in self._before] != [text]:
            self._repository.write_comment(self._number, self._before, text)
