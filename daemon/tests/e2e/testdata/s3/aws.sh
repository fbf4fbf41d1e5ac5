# shellcheck shell=bash
export AWS_CA_BUNDLE=$CERTIFICATE AWS_DEFAULT_REGION=eu-west-1

aws --endpoint-url "$ONE" s3 mb s3://aws
aws --endpoint-url "$SECURE" s3 sync "$TREE" s3://aws/tree # over TLS, checksums are in trailers
aws --endpoint-url "$TWO" s3 mv --recursive s3://aws/tree s3://aws/moved # the large file is copied in parts
aws --endpoint-url "$ONE" s3 sync s3://aws back
diff -r "$TREE" back/moved
test ! -e back/tree
curl -fsS "$(aws --endpoint-url "$TWO" s3 presign s3://aws/moved/small)" | cmp - "$TREE/small"
aws --endpoint-url "$SECURE" s3 rb --force s3://aws
