# shellcheck shell=bash
# A repository's own key syncs an empty directory over it, and deletes its bucket.
export RESTIC_PASSWORD='of a test' RCLONE_CONFIG=$HOME/rclone.conf RCLONE_RETRIES=1
printf '[store]\ntype = s3\nprovider = Other\nenv_auth = true\nendpoint = %s\n' "$TWO" >"$RCLONE_CONFIG"
at() { restic --no-cache --repo "s3:$1/accident" "${@:2}"; }

at "$ONE" init
at "$ONE" backup "$TREE"
good=$(date --utc +%Y-%m-%dT%H:%M:%S.%NZ)
mkdir empty
rclone sync empty store:accident
rclone rmdir store:accident
weedd s3 trash | grep '^accident .* the bucket was deleted'

rclone mkdir store:accident
weedd s3 rewind s3://accident --at "$good" | tee preview
eval "$(tail -1 preview | sed 's/ --master [^ ]*//')" | grep 'copied 0 B'
at "$TWO" check --read-data
at "$TWO" restore latest --target back
diff -r "$TREE" "back/$TREE"
