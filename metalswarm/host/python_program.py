"""Python programs for hosts: a module with everything that it imports from Metalswarm."""

import ast
import io
import zipfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache, cached_property
from importlib.util import resolve_name
from pathlib import Path

from metalswarm.paths import is_dir

_ROOT = Path(__file__).parents[2]


@dataclass(frozen=True)
class PythonProgram:
    """A module whose function `main` runs on hosts, where only the standard library is installed.

    :ivar data: patterns of the files that it reads from its packages, such as `netboot/ram/*.sh`.
    """

    module: str
    data: tuple[str, ...] = ()

    @cached_property
    def sources(self) -> dict[str, str]:
        """Texts by their relative paths. A package's `__init__.py` is empty unless the program uses its names."""
        paths = {*map(_source_path, _with_imported(self.module))}
        paths |= {path.relative_to(_ROOT) for pattern in self.data for path in _ROOT.glob(f"metalswarm/{pattern}")}
        packages = {f"{package}/__init__.py": "" for path in paths for package in path.parents[:-1]}
        texts = packages | {str(path): (_ROOT / path).read_text("utf-8") for path in paths}
        return dict(sorted(texts.items())) | {"__main__.py": f"from {self.module} import main\n\nmain()\n"}

    @cached_property
    def archive(self) -> bytes:
        """Content of a file that `python3 FILE` runs."""
        return zip_texts(self.sources)

    def files_in(self, directory: str) -> dict[str, str]:
        """Return the texts, by path, for `python3 -IS DIRECTORY`. The program may keep its data there too.

        Python keeps no bytecode for an archive, which would double the cost of a timer that starts every ten seconds.
        """
        return {f"{directory}/{path}": text for path, text in self.sources.items()}


def zip_texts(texts: Mapping[str, str]) -> bytes:
    """Return a zip archive. It is not compressed, because workstations with another zlib must get the same bytes."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for path, text in sorted(texts.items()):
            archive.writestr(zipfile.ZipInfo(path), text)
    return content.getvalue()


def _with_imported(main: str) -> set[str]:
    modules, unread = {main}, [main]
    while unread:
        imported = _imported_by(unread.pop()) - modules
        modules |= imported
        unread += imported
    return modules


@cache
def _imported_by(module: str) -> frozenset[str]:
    """Return the modules of Metalswarm that a module imports when it runs."""
    path = _source_path(module)
    statements = ast.parse((_ROOT / path).read_bytes(), path).body
    names = (name for statement in statements for name in _imported_in(statement, ".".join(path.parent.parts)))
    return frozenset(name for name in names if name.partition(".")[0] == "metalswarm")


def _imported_in(node: ast.AST, package: str) -> Iterator[str]:
    match node:
        case ast.Import(names=aliases):
            yield from (alias.name for alias in aliases)
        case ast.ImportFrom(module=module, names=aliases, level=level):
            origin = resolve_name("." * level + (module or ""), package)
            for alias in aliases:
                submodule = f"{origin}.{alias.name}"
                yield submodule if _is_module(submodule) else origin
        case ast.If(test=ast.Name(id="TYPE_CHECKING"), orelse=statements):
            for statement in statements:
                yield from _imported_in(statement, package)
        case ast.stmt() | ast.ExceptHandler():
            for child in ast.iter_child_nodes(node):
                yield from _imported_in(child, package)


def _is_module(name: str) -> bool:
    """Compare with the directory's entries, because macOS would find `service.py` for the class `Service`."""
    path = _ROOT.joinpath(*name.split("."))
    return is_dir(path.parent) and any(entry.name in (path.name, f"{path.name}.py") for entry in path.parent.iterdir())


def _source_path(module: str) -> Path:
    path = Path(*module.split("."))
    return path / "__init__.py" if is_dir(_ROOT / path) else path.with_suffix(".py")
