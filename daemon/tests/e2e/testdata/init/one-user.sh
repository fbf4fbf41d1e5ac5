# shellcheck shell=sh
# The shortest form: a bucket, a user, and a policy that is built in.
mc alias set local "$ENDPOINT" "$MINIO_ROOT_USER" "$MINIO_ROOT_PASSWORD"
mc mb --ignore-existing local/data
mc admin user add local writer made-up-writer
mc admin policy attach local readwrite --user writer
