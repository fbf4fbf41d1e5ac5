# shellcheck shell=bash
printf '[default]\naccess_key = %s\nsecret_key = %s\nuse_https = False\nmultipart_chunk_size_mb = 5\n' "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" >.s3cfg
at() { s3cmd --host "${1#*//}" --host-bucket "${1#*//}" "${@:2}"; }

at "$ONE" mb s3://s3cmd
at "$SECURE" --ssl --ca-certs "$CERTIFICATE" --server-side-encryption sync "$TREE/" s3://s3cmd/tree/
at "$TWO" cp --recursive s3://s3cmd/tree/ s3://s3cmd/copy/
mkdir back
at "$ONE" sync s3://s3cmd/copy/ back/
diff -r "$TREE" back
at "$TWO" info s3://s3cmd/copy/small | grep "$(md5sum <"$TREE/small" | cut -c -32)"
curl -fsS "$(at "$ONE" signurl s3://s3cmd/copy/small +3600)" | cmp - "$TREE/small"
at "$TWO" rb --recursive --force s3://s3cmd
