#!/usr/bin/env bash
# shows: the newest boto3 of conda-forge passes the tests of the S3 port, over HTTP and HTTPS
set -euo pipefail
source tools/soak.d/shared.bash
./dev build release asterias
install='import conda; print(conda.installed_prefix("boto3", "boto3", "python"))'
prefix=$(cd bench && /usr/bin/python3 -c "$install")
# Debian's pytest runs the tests, and sees only these packages of the other Python.
mkdir -p "$STATE/packages"
for name in boto3 botocore s3transfer; do
    folder=$("$prefix/bin/python" -c "import $name; print($name.__path__[0])")
    ln -sfn "$folder" "$STATE/packages/$name"
done
export PYTHONPATH="$STATE/packages" ASTERIAS="$ROOT/build/release/asterias"
/usr/bin/python3 -c 'import boto3; print("boto3", boto3.__version__)'
/usr/bin/python3 -m pytest -q tests/protocols/s3
