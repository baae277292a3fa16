"""The commands, flags, settings, HTTP routes and metrics of released versions still exist."""
import json

from _released import FOLDER
from _surface import surface


def test_no_released_name_is_gone(cluster):
    present = surface(cluster)
    gone = {
        (path.stem, part): set(names) - present[part]
        for path in FOLDER.glob("surface-*.json")
        for part, names in json.loads(path.read_text()).items()
    }
    assert gone and not any(gone.values()), gone
