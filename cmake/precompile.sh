#!/bin/sh
# precompile.sh STEM COMPILER...: compiles the header STEM.h into STEM.pch.
# The result names absolute paths, so the compiler cache knows it by STEM.pch.sum instead, which is
# a checksum of all files that the compiler has read (CCACHE_PCH_EXTSUM).
set -eu
stem="$1"
shift
"$@" -fpch-instantiate-templates -x c++-header "$stem.h" -MD -MF "$stem.d" -o "$stem.pch"
sed 's/\\$//; 1s/^[^:]*://' "$stem.d" | xargs cat | sha256sum >"$stem.pch.sum"
