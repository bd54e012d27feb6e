"""HTML of the page: one file, which loads nothing and shows every text as text."""

import base64
import hashlib
from importlib.resources import files

import jinja2
from markupsafe import Markup

from metalswarm.commands.report.facts import COLUMNS, Page
from metalswarm.masking import masked


def render_page(page: Page) -> str:
    """Return the page as HTML."""
    folder = files("metalswarm.commands.report")
    style, script = (folder.joinpath(name).read_text(encoding="utf-8") for name in ("page.css", "page.js"))
    # The browser runs this script and no other.
    digest = base64.b64encode(hashlib.sha256(script.encode()).digest()).decode()
    environment = jinja2.Environment(
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        finalize=_without_secrets,
    )
    environment.filters["code"] = _with_code
    template = environment.from_string(folder.joinpath("page.html").read_text(encoding="utf-8"))
    return template.render(page=page, layers=COLUMNS, style=style, script=script, digest=digest)


def _without_secrets(value: object) -> object:
    """Mask a text before it is escaped."""
    return masked(value) if isinstance(value, str) and not isinstance(value, Markup) else value


def _with_code(text: str) -> Markup:
    """Show what stands between backticks as code."""
    parts = masked(text).split("`")
    return Markup().join(Markup("<code>{}</code>").format(part) if at % 2 else part for at, part in enumerate(parts))
