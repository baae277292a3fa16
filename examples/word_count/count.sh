#!/bin/sh
# count.sh INPUT [OPTION...]: counts the words of a local file or folder, or of files:BUCKET/PATH.
exec asterias mapreduce \
    --mapper "tr -cs '[:alpha:]' '\n' | tr '[:upper:]' '[:lower:]' | sed '/^$/d'" \
    --reducer "uniq -c | awk '{ print \$2 \"\t\" \$1 }'" \
    --split-size 16MiB \
    --input "$@"
