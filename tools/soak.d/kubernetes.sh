#!/usr/bin/env bash
# shows: kube-apiserver creates, lists, watches and deletes 5,000 objects while our leader is killed
set -euo pipefail
source tools/soak.d/shared.bash
if [[ -z "${KUBE_APISERVER:-}" ]]; then
    KUBE_APISERVER="$STATE/conda/bin/kube-apiserver"
    if [[ ! -x "$KUBE_APISERVER" ]]; then
        command -v micromamba >/dev/null ||
            fail "this check needs micromamba, or the path of a kube-apiserver in KUBE_APISERVER"
        micromamba create -y -p "$STATE/conda" --override-channels -c conda-forge \
            kubernetes-server >&2
    fi
fi
./dev build release asterias
ASTERIAS="$ROOT/build/release/asterias" \
    /usr/bin/python3 bench/soak/kubernetes_store.py "$KUBE_APISERVER"
