# shellcheck shell=bash
# What was applied must be read back, so that the next plan is empty.
export AWS_ENDPOINT_URL=$ONE TF_VAR_endpoint=$ONE TF_VAR_tree=$TREE TF_CLI_ARGS=-no-color TF_INPUT=0
tofu init -plugin-dir "$PLUGINS"
for team in web mobile; do # the second changes tags and the error document
  export TF_VAR_team=$team
  tofu apply -auto-approve
  tofu plan -detailed-exitcode
done
curl -fsS "$TWO/site/public/small" | cmp - "$TREE/small"
curl -fsS --noproxy '*' --cacert "$CERTIFICATE" --connect-to "::$SITES" https://site.s3.weedd.test/public/ | cmp - "$TREE/small"
tofu destroy -auto-approve
for bucket in site vault; do
  test "$(curl -s -o /dev/null -w '%{http_code}' "$TWO/$bucket")" = 404
done
