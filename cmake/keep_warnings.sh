#!/bin/sh
# keep_warnings.sh COMMAND...: runs the compiler, and keeps what it printed in OBJECT.warnings.
# A warning does not stop a build, since a user's compiler or libraries may be newer than ours. The
# test `warnings` fails on these files instead. The compiler cache prints a stored warning again.
previous=
for word; do
    [ "$previous" != -o ] || kept="$word.warnings"
    previous="$word"
done
[ -n "${kept:-}" ] || exec "$@"
"$@" 2>"$kept"
status=$?
if [ -s "$kept" ]; then cat "$kept" >&2; else rm -f "$kept"; fi
exit "$status"
