#!/usr/bin/env bash
# tools/lint.sh [all | FILE...]: runs tools/lint_cpp.py from the root of the tree.
cd "$(dirname "${BASH_SOURCE[0]}")/.." && exec /usr/bin/python3 tools/lint_cpp.py "$@"
