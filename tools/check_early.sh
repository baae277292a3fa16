#!/usr/bin/env bash
# The early program of `./dev up` links without the simulator, runs an early command, and refuses a
# late one. ctest runs this in the build folder.
set -euxo pipefail
ninja asterias-early
[[ "$(ninja -t commands asterias-early | grep -cE 'libasterias_(runtime_sim|sim|lab)')" == 0 ]]
rm -f early/failed
early/asterias serve --help >/dev/null
said="$(early/asterias backup list . 2>&1)" && exit 1
[[ "$said" == "asterias backup: this command is still being built"* ]]
touch early/failed
trap 'rm early/failed' EXIT
said="$(early/asterias backup list . 2>&1)" && exit 1
[[ "$said" == "asterias backup: this command is missing, because its build has failed"* ]]
