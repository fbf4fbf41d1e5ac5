# shellcheck shell=bash
# Two runs at different nodes race for the lock of one state. A run that has the lock keeps it until
# the other has ended, or has it too. So the outcome does not depend on timing.
curl -fsS -X PUT --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
  -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$ONE/tofu"
for node in ONE TWO; do
  mkdir $node
  cat >$node/main.tf <<TOFU
terraform {
  backend "s3" {
    bucket                      = "tofu"
    key                         = "state"
    region                      = "us-east-1"
    endpoints                   = { s3 = "${!node}" }
    use_path_style              = true
    use_lockfile                = true
    encrypt                     = true
    skip_credentials_validation = true
    skip_requesting_account_id  = true
    skip_metadata_api_check     = true
  }
}

resource "terraform_data" "work" { # it needs no provider
  provisioner "local-exec" {
    command = "echo $node >>../holders; until [ -e ../ended ] || [ \$(wc -l <../holders) = 2 ]; do sleep 0.1; done"
  }
}

output "winner" { value = "$node" }
TOFU
  tofu -chdir=$node init -input=false -no-color
done

for node in ONE TWO; do
  { tofu -chdir=$node apply -auto-approve -no-color >$node.log 2>&1 || echo $node >>losers; touch ended; } &
done
wait
cat ONE.log TWO.log
test "$(sort holders losers | xargs)" = 'ONE TWO'
loser=$(cat losers)
grep 'Error acquiring the state lock' "$loser.log"
grep PreconditionFailed "$loser.log"

# The loser sees the winner's state, and gets the lock now.
test "$(tofu -chdir="$loser" output -raw winner)" = "$(cat holders)"
tofu -chdir="$loser" destroy -auto-approve -no-color
