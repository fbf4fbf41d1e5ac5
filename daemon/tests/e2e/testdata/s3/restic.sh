# shellcheck shell=bash
export RESTIC_PASSWORD='of a test'
at() { restic --no-cache --cacert "$CERTIFICATE" --repo "s3:$1/restic" "${@:2}"; }

at "$ONE" init
at "$TWO" backup "$TREE"
at "$SECURE" check --read-data
at "$ONE" restore latest --target back
diff -r "$TREE" "back/$TREE"
