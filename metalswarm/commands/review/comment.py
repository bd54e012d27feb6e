"""The one comment of a stack in a pull request, and the approval that it records."""

from metalswarm.commands.review.approval import Loss, Verdict, decide
from metalswarm.commands.review.pull_request import Repository
from metalswarm.masking import masked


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
