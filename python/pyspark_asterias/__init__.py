"""Spark's format `asterias`. Spark registers the `DefaultSource` of each package pyspark_*."""
import sys
from typing import Any


def __getattr__(name: str) -> Any:
    """Spark is imported only here, so that the other modules work without it."""
    if name != "DefaultSource":
        raise AttributeError(f"module {__name__} has no attribute {name}")
    from pyspark import cloudpickle

    from .source import AsteriasSource

    # The code travels with the tasks, so the executors need no installation.
    cloudpickle.register_pickle_by_value(sys.modules[__name__])
    return AsteriasSource
