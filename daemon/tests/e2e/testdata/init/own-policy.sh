# shellcheck shell=sh
# It waits for the server, and tests before each step.
set -e
mc alias set s3 "$ENDPOINT" "$MINIO_ROOT_USER" "$MINIO_ROOT_PASSWORD"
mc ready s3
mc admin info s3
mc admin info --json s3 | grep -q '"mode": *"online"'
cat >policy.json <<'END'
{
  "Version": "2012-10-17",
  "Statement": [
    {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::data/*"},
    {"Effect": "Deny", "Principal": {"AWS": ["*"]}, "Action": ["s3:DeleteObject"], "Resource": ["arn:aws:s3:::data/secret/*"]}
  ]
}
END
mc admin policy info s3 data-only || mc admin policy create s3 data-only policy.json
mc admin user info s3 shop || mc admin user add s3 shop made-up-shop
mc admin user info s3 shop | grep -q data-only || mc admin policy attach s3 data-only --user=shop
mc admin policy ls s3 | grep -x data-only
