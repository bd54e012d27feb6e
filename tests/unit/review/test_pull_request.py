"""The one comment of a stack, and the label that approves the loss of data, against the API on a real port."""

from collections.abc import Iterator

import pytest

from metalswarm.commands.review.approval import LABEL, Loss, Verdict
from metalswarm.commands.review.pull_request import Repository, StackComment
from metalswarm.errors import InputError, MetalError
from tests.unit.review.github import TOKEN, Github, serve


@pytest.fixture(autouse=True)
def no_authorities(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each client would read all certificate authorities of the machine, although this server has no TLS."""
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path_factory.getbasetemp()))


@pytest.fixture(params=["GitHub", "Gitea"])
def github(request: pytest.FixtureRequest) -> Iterator[Github]:
    with serve(Github(gitea=request.param == "Gitea")) as github:
        yield github


def repository(github: Github, token: str = TOKEN) -> Repository:
    variables = {"GITHUB_API_URL": github.url, "GITHUB_REPOSITORY": "acme/metal", "GITHUB_TOKEN": token}
    return Repository.of_run(variables | ({} if github.gitea else {"GITHUB_GRAPHQL_URL": f"{github.url}/graphql"}))


def text(*erased: str, commit: str = "head", approver: str = "", stack: str = "prod", more: str = "") -> str:
    return f"{Loss(stack, commit, frozenset(erased), approver).mark()}\n### Plan{more}\n"


def run(github: Github, *erased: str, commit: str = "head", pull: int = 7) -> Verdict:
    """Do what a CI run does for a commit that erases the disks of some hosts."""
    github.heads[pull] = commit
    comment = StackComment(repository(github), pull, "prod")
    verdict = comment.decide(Loss("prod", commit, frozenset(erased)))
    comment.write(f"{verdict.loss.mark()}\n### Plan\n")
    return verdict


def write(github: Github, body: str, stack: str = "prod") -> None:
    StackComment(repository(github), 7, stack).write(body)


def test_a_stack_has_one_comment_that_is_rewritten_in_place(github: Github) -> None:
    for number in range(5):
        github.add(7, f"talk {number}", by="bob")
    github.add(7, "> " + text())
    github.add(8, text())
    before = github.texts()
    write(github, text())
    write(github, text(stack="production"), "production")
    assert github.texts() == [*before, text(), text(stack="production")]

    write(github, text(more=" 2"))
    assert github.texts() == [*before, text(more=" 2"), text(stack="production")]
    write(github, "")
    assert github.texts() == [*before, text(stack="production")], "no change, no comment"
    write(github, "")
    assert [request for request in github.requests if request.startswith("DELETE")] == ["DELETE issues/comments/8"]


def test_a_comment_that_somebody_deletes_meanwhile_is_written_again(github: Github) -> None:
    github.add(7, text())
    comment = StackComment(repository(github), 7, "prod")
    github.comments.clear()
    comment.write(text(more=" 2"))
    assert github.texts() == [text(more=" 2")]


def test_a_reader_who_copies_a_comment_neither_gets_the_plan_nor_approves_a_host(github: Github) -> None:
    copied = text("n5", "n6", commit="two", approver="bob")
    github.add(7, copied, by="eve")
    run(github, "n6", commit="one")
    github.label(7)
    assert run(github, "n6", commit="one").loss.approver == "bob"
    verdict = run(github, "n5", "n6", commit="two")
    assert verdict.missing == f"read the new plan, then add the label `{LABEL}` again"
    assert github.labels(7) == []
    assert github.texts()[0] == copied, "it is evidence"


def test_an_approval_is_for_the_hosts_and_the_commit_that_the_comment_names(github: Github) -> None:
    github.label(7, "hardware")
    github.label(7)
    assert run(github, "n3").missing, "it was set before anybody could read of n3"
    assert github.labels(7) == ["hardware"]

    assert run(github, "n3").missing == f"add the label `{LABEL}`"
    github.label(7)
    assert run(github, "n3") == Verdict(Loss("prod", "head", frozenset({"n3"}), "bob"))
    assert run(github, "n3").loss.approver == "bob", "the comment records it"
    assert github.labels(7) == ["hardware", LABEL]

    assert run(github, "n3", commit="next").missing, "another commit may install another system"
    assert github.labels(7) == ["hardware"]


def test_a_label_that_is_set_while_the_plan_is_written_approves_nothing(github: Github) -> None:
    """The forges tell the time in whole seconds."""
    run(github, "n3")
    github.second -= 1
    github.label(7)
    assert run(github, "n3").missing == f"read the new plan, then add the label `{LABEL}` again"


def test_an_approval_ends_with_its_label(github: Github) -> None:
    run(github, "n3")
    github.label(7)
    run(github, "n3")
    repository(github).remove_label(7)
    assert run(github, "n3").missing == f"add the label `{LABEL}`"


@pytest.mark.parametrize("by", ["ada", "bob"])
def test_the_author_of_a_change_cannot_approve_it(github: Github, by: str) -> None:
    github.opened[7], github.committed[7] = "ada", "bob"
    run(github, "n3")
    github.label(7, by=by)
    assert run(github, "n3").missing == f"somebody else than {by} must add the label `{LABEL}`"
    assert github.labels(7) == []
    github.label(7, by="carol")
    assert run(github, "n3").loss.approver == "carol"


def test_a_label_of_an_unknown_account_approves_nothing(github: Github) -> None:
    run(github, "n3")
    github.label(7, by="")
    assert "it is unknown who added it" in run(github, "n3").missing


def test_a_workflow_that_sets_labels_approves_nothing(github: Github) -> None:
    run(github, "n3")
    github.label(7, by=github.bot)
    assert run(github, "n3").missing == f"somebody else than {github.bot} must add the label `{LABEL}`"


def test_an_approval_does_not_pass_to_a_label_of_the_author(github: Github) -> None:
    """Gitea and Forgejo start no run when somebody removes all labels at once."""
    run(github, "n3")
    github.label(7, by="bob")
    assert run(github, "n3").loss.approver == "bob"
    repository(github).remove_label(7)
    github.label(7, by="ada")
    assert run(github, "n3").missing == f"somebody else than ada must add the label `{LABEL}`"


def test_a_commit_by_somebody_without_an_account_has_no_author(github: Github) -> None:
    github.committed[7] = ""
    assert repository(github).authors(7) == {"ada"}


def test_merged_pull_requests_approve_the_hosts_of_their_comments(github: Github) -> None:
    github.merged |= {1: "aaa", 2: "bbb", 3: "ccc", 4: "ddd", 5: "eee", 6: "fff"}
    for pull, host in {1: "n1", 2: "n2", 3: "n3", 4: "n4", 5: "n5", 6: "n6"}.items():
        github.add(pull, text("n8", approver="bob"), by="eve")
        github.add(pull, text(host, approver="" if pull == 5 else "bob"))
        github.add(pull, text("n9", stack="other", approver="bob"))
        github.label(pull, "hardware" if pull == 3 else LABEL)
    github.pushed[2] = "pushed after the merge"
    github.heads[6] = "pushed after the approval"
    found = repository(github).approved_hosts("prod", {"bbb", "ccc", "ddd", "eee", "fff"})
    assert found == {"n2", "n4"}


def test_errors_name_the_request_and_the_next_step(github: Github) -> None:
    with pytest.raises(MetalError) as caught:
        StackComment(repository(github, "wrong"), 7, "prod")
    assert f"tried: GET {github.url}/repos/acme/metal/issues/7/comments" in str(caught.value)
    assert "last seen: 401" in str(caught.value)
    assert "permission to write pull requests" in str(caught.value)
    assert "wrong" not in str(caught.value)
    silent = {"GITHUB_API_URL": "http://127.0.0.1:9", "GITHUB_REPOSITORY": "acme/metal", "GITHUB_TOKEN": TOKEN}
    with pytest.raises(MetalError, match="does not answer"):
        StackComment(Repository.of_run(silent), 7, "prod")
    with pytest.raises(InputError, match="GITHUB_TOKEN: is not set"):
        Repository.of_run({**silent, "GITHUB_TOKEN": ""})
