"""Findings about Compose files that refuse nothing. `validate` and previews print them."""

from collections.abc import Mapping

from metalswarm.model.finding import Finding, Severity


def subject_of(stack: str) -> str:
    return f"stack {stack}"


def stack_note(code: str, stack: str, text: str) -> Finding:
    """Return a note, which a preview shows only if its Docker stack has changed."""
    return Finding(code, subject_of(stack), Severity.NOTE, f"{stack}: {text}")


def stack_warning(code: str, stack: str, text: str) -> Finding:
    """Return a warning, which every preview shows."""
    return Finding.warning(code, subject_of(stack), f"{stack}: warning: {text}")


def read_remark(entry: Mapping[str, str]) -> Finding:
    """Read the result of :meth:`Finding.to_dict`, in which the program passes a finding to the provider."""
    return Finding(entry["code"], entry["subject"], Severity[entry["severity"].upper()], entry["text"])
