"""The label `metalswarm.shared` shares no files between hosts."""

import pytest

from tests.unit.compose.projects import db
from tests.unit.compose.test_labels import prepare


@pytest.mark.parametrize(
    ("replicas", "labels", "warns"), [(2, "", True), (2, "metalswarm.stays-with: shop_media", False), (1, "", False)]
)
def test_replicas_that_may_get_different_files_get_a_warning(tmp_path, replicas, labels, warns):
    text = db(f"volumes: ['media:/media'], deploy: {{replicas: {replicas}, labels: {{{labels}}}}}")
    notes = prepare(tmp_path, text + "volumes: {media: {labels: {metalswarm.shared: 'true'}}}").notes
    assert any("add `metalswarm.stays-with: shop_media`" in note for note in notes) == warns
