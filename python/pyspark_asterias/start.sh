# The command of the programs of `asterias spark`. Their inputs cannot lie in a folder, so this
# script puts the package together. Its arguments are those of launch.py.
set -e
mkdir -p .lib/pyspark_asterias
for file in .asterias-*.py; do mv "$file" ".lib/pyspark_asterias/${file#.asterias-}"; done
export PATH="$2/bin:$PATH" PYTHONPATH="$PWD/.lib" PYTHONUNBUFFERED=1
exec python3 -m pyspark_asterias.launch "$@"
