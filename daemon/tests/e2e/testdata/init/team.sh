# shellcheck shell=sh
# A group whose members each get a folder.
set -e
mc alias set local "$ENDPOINT" "$MINIO_ROOT_USER" "$MINIO_ROOT_PASSWORD"
mc admin policy create local folders /dev/stdin <<'END'
{"Version": "2012-10-17", "Statement": [
  {"Effect": "Allow", "Action": ["s3:ListBucket"], "Resource": ["arn:aws:s3:::data"], "Condition": {"StringLike": {"s3:prefix": ["${aws:username}/*"]}}},
  {"Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"], "Resource": ["arn:aws:s3:::data/${aws:username}/*"]}
]}
END
for name in ann bob; do
  mc admin user add local "$name" "made-up-$name"
done
mc admin group add local team ann bob
mc admin policy attach local folders --group team
mc admin policy attach local readonly --user bob
mc admin group info local team | grep 'ann.*bob\|bob.*ann'
mc admin group ls local | grep -x team
mc admin user ls local | grep 'enabled *bob *readonly'
