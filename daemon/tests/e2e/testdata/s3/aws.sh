# shellcheck shell=bash
export AWS_CA_BUNDLE=$CERTIFICATE AWS_DEFAULT_REGION=eu-west-1

aws --endpoint-url "$ONE" s3 mb s3://aws
aws --endpoint-url "$SECURE" s3 sync "$TREE" s3://aws/tree # over TLS, checksums are in trailers
aws --endpoint-url "$TWO" s3 mv --sse AES256 --recursive s3://aws/tree s3://aws/moved # the large file is copied in parts
aws --endpoint-url "$ONE" s3 sync s3://aws back
diff -r "$TREE" back/moved
test ! -e back/tree
curl -fsS "$(aws --endpoint-url "$TWO" s3 presign s3://aws/moved/small)" | cmp - "$TREE/small"
aws --endpoint-url "$SECURE" s3 rb --force s3://aws

export AWS_ENDPOINT_URL=$ONE
aws s3api create-bucket --bucket aws-vault --object-lock-enabled-for-bucket
object=(--bucket aws-vault --key small)
version=$(aws s3api put-object "${object[@]}" --body "$TREE/small" --object-lock-mode GOVERNANCE --object-lock-retain-until-date 2999-01-01 --query VersionId --output text)
(aws s3api delete-object "${object[@]}" --version-id "$version" 2>&1 || true) | grep 'AccessDenied.*object lock'
aws s3api delete-object "${object[@]}" --version-id "$version" --bypass-governance-retention | grep "$version"

aws --endpoint-url "$ONE" s3 mb s3://aws-rules
aws --endpoint-url "$ONE" s3api put-bucket-lifecycle-configuration --bucket aws-rules --lifecycle-configuration \
	'{"Rules": [{"ID": "logs", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 30}}]}'
aws --endpoint-url "$ONE" s3api put-object --bucket aws-rules --key logs/a | grep expiry-date
aws --endpoint-url "$ONE" s3 rb --force s3://aws-rules

aws s3 mb s3://aws-site
aws s3 website s3://aws-site --index-document small --error-document empty
aws s3 cp "$TREE/small" s3://aws-site/docs/ --acl public-read
curl -fsSL --noproxy '*' --cacert "$CERTIFICATE" --connect-to "::$SITES" https://aws-site.s3.weedd.test/docs | cmp - "$TREE/small"

weedd s3 target add aws --webhook "$RECEIVER" >/dev/null
aws s3api put-bucket-notification-configuration --bucket aws-site --notification-configuration '{"LambdaFunctionConfigurations": [{
	"Id": "resize", "LambdaFunctionArn": "arn:aws:lambda:eu-west-1:123456789012:function:aws", "Events": ["s3:ObjectCreated:*"],
	"Filter": {"Key": {"FilterRules": [{"Name": "Prefix", "Value": "day%3D1+2/"}]}}}]}'
aws s3api get-bucket-notification-configuration --bucket aws-site | grep -F 'day%3D1+2/'
aws s3 cp "$TREE/large" 's3://aws-site/day=1 2/'
await_event ObjectCreated:CompleteMultipartUpload
weedd s3 target remove aws --yes
