"""Only `metalswarm.stored` interprets stored data, so a new format needs no change in other packages."""

import re
from pathlib import Path

CHECKOUT = Path(__file__).parents[3]


def modules_with(pattern: str) -> set[str]:
    """Return the modules outside `stored` whose text matches."""
    files = (file for folder in ("metalswarm", "components", "providers") for file in (CHECKOUT / folder).rglob("*.py"))
    matching = {str(file.relative_to(CHECKOUT)) for file in files if re.search(pattern, file.read_text())}
    return {name for name in matching if not name.startswith("metalswarm/stored/")}


def test_no_other_package_walks_through_the_export_of_a_state() -> None:
    assert modules_with(r"""(\[|get\()["']deployment["']""") == set()


def test_no_other_package_opens_files_of_the_data_directory() -> None:
    assert modules_with(r"\.(records|journal|updates|bmc_passwords|format_file)( / |\.(open|read_|write_|glob))") <= {
        "metalswarm/context.py",  # a cache of the BMCs' protocols, which any run can rebuild
        "metalswarm/runtime/provider/process.py",  # empty files, whose names are the unchecked hosts
        "metalswarm/settings/data_folder.py",  # only the paths
    }
