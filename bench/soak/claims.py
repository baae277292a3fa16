"""A long check makes several claims. If one does not hold, the check continues to the others."""
import contextlib
import sys
import traceback
from collections.abc import Iterator


class Claims:
    def __init__(self) -> None:
        self.passed = self.failed = 0

    @contextlib.contextmanager
    def claim(self, text: str) -> Iterator[None]:
        """The claim holds unless the block raises an exception."""
        try:
            yield
        except Exception:
            self.failed += 1
            print(f"not ok {text}")
            traceback.print_exc(file=sys.stdout)
        else:
            self.passed += 1
            print(f"ok {text}")
