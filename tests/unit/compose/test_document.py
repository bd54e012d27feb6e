"""Compose files that cannot be read, and places in those that can."""

import pytest

from metalswarm.compose.syntax.document import find_line, read_document, replace, texts
from metalswarm.errors import SettingsError
from metalswarm.settings.reading.yaml_files import decode

WRONG = {
    "services:\n\tweb: {}": "line 2: has a tab as indentation; allowed: spaces",
    "services:\n  web:\n    image:\u00a0nginx\n    user: root": "line 3: has a no-break space; allowed: spaces",
    "services: [": "line 1: is not YAML: did not find expected node content",
    "services:\n  a: {}\n  b: {}\n  a: {}": "line 4: the key a is already defined in line 2",
    "services: {}\n---\nservices: {}": (
        "line 3: begins a second document, which Docker ignores; allowed: one document in each file"
    ),
    "": "does not hold a map; allowed: services: {...}",
    "services: " + "[" * 5000 + "]" * 5000: "is nested too deeply",
}


@pytest.mark.parametrize(("text", "told"), WRONG.items(), ids=[told[:30] for told in WRONG.values()])
def test_a_file_that_is_no_compose_file_is_refused_with_its_line(text, told):
    with pytest.raises(SettingsError) as refused:
        read_document(text)
    assert refused.value.problems == (told,)


def test_text_in_another_encoding_is_refused_with_its_line():
    with pytest.raises(SettingsError, match="line 2: is not text in UTF-8; allowed: save the file as UTF-8"):
        decode("services:\n  büro: {}".encode("latin-1"))


def test_a_merged_map_may_itself_have_merged_others():
    text = "a: &a {k: 1}\nb:\n  c:\n    d: &d\n      <<: *a\n      k: 2\ne: {<<: *d}\n"
    assert read_document(text)["e"] == {"k": "2"}


def test_empty_values_are_no_text():
    assert read_document("a:\nb: ~\nc: null\nd: ''\ne: 'null'") == {
        "a": None,
        "b": None,
        "c": None,
        "d": "",
        "e": "null",
    }


def test_aliases_that_double_are_read_once():
    lines = ["a0: &a0 [$X]", *(f"a{n}: &a{n} [*a{n - 1}, *a{n - 1}]" for n in range(1, 60))]
    assert list(texts(read_document("\n".join(lines)))) == ["$X"]


def test_a_new_value_keeps_the_anchor_and_what_follows():
    text = "a: &x !!str old # first\nb:\n  c: 1\n  d: 2\n\n# next\ne: {f: g}\n"
    document = read_document(text)
    changed = replace(text, {document["a"].place: "new", document["b"].place: "[c, d]", document["e"].place: "h"})
    assert read_document(changed) == {"a": "new", "b": ["c", "d"], "e": "h"}
    assert changed.startswith("a: &x !!str new # first\n")


MESSAGES = {
    "services.web.v1 Additional property imag is not allowed": 4,
    "services.web.v1.ports.1 must be a string": 7,
    "services.db.user must be a string": None,
    "(root) Additional property service is not allowed": 8,
    "unsupported Compose file version: 2": None,
}


@pytest.mark.parametrize(("message", "line"), MESSAGES.items(), ids=MESSAGES)
def test_the_line_of_a_setting_that_docker_names(message, line):
    text = "services:\n  web: {image: a}\n  web.v1:\n    imag: b\n    ports:\n    - 80\n    - {}\nservice: {}\n"
    assert find_line(read_document(text), message) == line
