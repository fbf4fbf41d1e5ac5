# shellcheck shell=bash
export RCLONE_CONFIG=$HOME/rclone.conf RCLONE_CA_CERT=$CERTIFICATE RCLONE_S3_UPLOAD_CUTOFF=5M RCLONE_RETRIES=1 RCLONE_S3_SERVER_SIDE_ENCRYPTION=AES256
for node in ONE TWO SECURE; do
  printf '[%s]\ntype = s3\nprovider = Other\nenv_auth = true\nendpoint = %s\n' $node "${!node}"
done >"$RCLONE_CONFIG"

rclone mkdir ONE:rclone
rclone sync "$TREE" SECURE:rclone/tree
rclone check "$TREE" TWO:rclone/tree
rclone touch --timestamp 2020-01-02T03:04:05 ONE:rclone/tree/small # a copy onto itself
rclone move TWO:rclone/tree TWO:rclone/moved
rclone sync ONE:rclone back
diff -r "$TREE" back/moved
test ! -e back/tree
test "$(date -ur back/moved/small +%FT%T)" = 2020-01-02T03:04:05
rclone purge TWO:rclone
