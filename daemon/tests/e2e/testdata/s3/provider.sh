# shellcheck shell=bash
# What was applied must be read back, so that the next plan is empty.
export AWS_ENDPOINT_URL=$ONE TF_VAR_endpoint=$ONE TF_VAR_tree=$TREE TF_CLI_ARGS=-no-color TF_INPUT=0
weedd s3 target add tofu --webhook "$RECEIVER" >/dev/null
tofu init -plugin-dir "$PLUGINS"
for team in web mobile; do # the second changes tags and the error document
  export TF_VAR_team=$team
  tofu apply -auto-approve
  tofu plan -detailed-exitcode
done
curl -fsS "$TWO/site/public/small" | cmp - "$TREE/small"
curl -fsS --noproxy '*' --cacert "$CERTIFICATE" --connect-to "::$SITES" https://site.s3.weedd.test/public/ | cmp - "$TREE/small"
curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -X DELETE "$ONE/site/gone"
await_event ObjectRemoved:DeleteMarkerCreated
tofu destroy -auto-approve
for bucket in site vault; do
  test "$(curl -s -o /dev/null -w '%{http_code}' "$TWO/$bucket")" = 404
done
