"""Scripts that are put together from files."""

import subprocess

import pytest

from metalswarm.script_files import fill_script, read_script


def test_a_script_runs_without_the_files_that_it_includes(tmp_path, monkeypatch):
    package = tmp_path / "included_scripts"
    package.mkdir()
    (package / "__init__.py").touch()
    (package / "main.sh").write_text(". ../outer.sh\necho main\n")
    (tmp_path / "outer.sh").write_text(". ./inner.sh\necho outer\n")
    (tmp_path / "inner.sh").write_text("printf '%s\\n' '\\1'\n")
    monkeypatch.syspath_prepend(tmp_path)
    script = read_script(package.name, "main.sh")
    assert subprocess.check_output(["sh", "-euc", script], cwd="/", text=True) == "\\1\nouter\nmain\n"


def test_a_template_gets_its_values_once_and_loses_its_lint_directives():
    template = '# shellcheck shell=sh\ncurl --header @@FILE@ "$@" :@PORT@\n'
    assert fill_script(template, file="/@PORT@", port=80) == 'curl --header @/@PORT@ "$@" :80\n'


def test_a_placeholder_without_a_value_is_refused():
    with pytest.raises(KeyError, match="port"):
        fill_script("curl :@PORT@")
