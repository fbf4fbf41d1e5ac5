# shellcheck shell=bash
aws s3 mb "s3://$BUCKET"
aws s3 cp "$TREE/small" "s3://$BUCKET/small"
link=$(aws --endpoint-url "$TWO" s3 presign "s3://$BUCKET/small")
curl -fsS "$link" | cmp - "$TREE/small"

weedd s3 explain --oidc-token "$AWS_WEB_IDENTITY_TOKEN_FILE" | grep "key $BUCKET admits it"
weedd s3 key untrust "$BUCKET"
curl -sS "$link" | grep 'The session has ended'
