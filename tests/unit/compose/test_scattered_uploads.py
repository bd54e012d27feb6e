"""The label `metalswarm.shared` shares no files between hosts."""

import pytest

from tests.unit.compose.projects import db, prepare, services


@pytest.mark.parametrize(
    ("replicas", "labels", "warns"), [(2, "", True), (2, "metalswarm.stays-with: shop_media", False), (1, "", False)]
)
def test_replicas_that_may_get_different_files_stay_together_or_with_compose_false_get_a_warning(
    tmp_path, replicas, labels, warns
):
    text = db(f"volumes: ['media:/media'], deploy: {{replicas: {replicas}, labels: {{{labels}}}}}")
    text += "volumes: {media: {labels: {metalswarm.shared: 'true'}}}"
    if warns:
        assert services(prepare(tmp_path, text))["db"]["deploy"]["labels"] == {"metalswarm.stays-with": "shop_media"}
    notes = prepare(tmp_path, text, compose=False).notes
    assert any("add `metalswarm.stays-with: shop_media`" in note for note in notes) == warns
