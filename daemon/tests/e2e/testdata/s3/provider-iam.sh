# shellcheck shell=bash
# main.tf is the example of the reference. What was applied must be read back, so that the next plan is empty.
export TF_VAR_endpoint=$ONE TF_CLI_ARGS=-no-color TF_INPUT=0
# The plugins have the provider under Terraform's registry, and OpenTofu looks under its own.
echo 'terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws" }
  }
}' >source.tf

# answers STATUS KEY METHOD PATH sends a request to another node than the provider uses.
answers() {
  test "$(curl -sS -o /dev/null -w '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 --user "$2" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
    -H 'Content-Length: 0' -X "$3" "$TWO/$4")" = "$1"
}
output_key() { python3 -c 'import json; o = json.load(open("terraform.tfstate"))["outputs"]; print(o["access_key"]["value"] + ":" + o["secret"]["value"])'; }

tofu init -plugin-dir "$PLUGINS"
tofu apply -auto-approve
tofu plan -detailed-exitcode
shop=$(output_key)
answers 200 "$shop" PUT uploads/a
answers 200 "$shop" GET uploads/a
answers 200 "$shop" GET uploads
answers 403 "$shop" DELETE uploads/a
answers 403 "$shop" PUT another

cat >override.tf <<'END'
resource "aws_s3_bucket" "uploads" {
  force_destroy = true
}
resource "aws_iam_user" "shop" {
  path          = "/apps/"
  tags          = { team = "web" }
  force_destroy = true
}
resource "aws_iam_user_policy" "shop" {
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "s3:PutObject", Resource = "arn:aws:s3:::uploads/$${aws:username}/*" }]
  })
}
resource "aws_iam_access_key" "shop" {
  status = "Inactive"
}
END
tofu apply -auto-approve
tofu plan -detailed-exitcode
unmanaged=$(aws --endpoint-url "$ONE" iam create-access-key --user-name shop --output text --query 'AccessKey.[AccessKeyId, SecretAccessKey]' | tr '\t' :)
answers 200 "$unmanaged" PUT uploads/shop/a
answers 403 "$unmanaged" PUT uploads/a
answers 403 "$shop" PUT uploads/shop/a

# shared ACTION has a group and a user share policies. The first allows that action.
shared() {
  cat >shared.tf <<END
resource "aws_iam_policy" "team" {
  name        = "team"
  path        = "/apps/"
  description = "for the team"
  tags        = { action = "$1" }
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = ["s3:$1", "s3:HeadBucket"], Resource = "arn:aws:s3:::uploads/*" }]
  })
}
resource "aws_iam_group" "team" {
  name = "team"
}
resource "aws_iam_group" "others" {
  name = "others"
}
resource "aws_iam_group_policy_attachment" "team" {
  group      = aws_iam_group.team.name
  policy_arn = aws_iam_policy.team.arn
}
resource "aws_iam_group_policy" "others" {
  group = aws_iam_group.others.name
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Deny", Action = "s3:GetObject", Resource = "arn:aws:s3:::uploads/shop/*" }]
  })
}
resource "aws_iam_user_policy_attachment" "reading" {
  user       = aws_iam_user.shop.name
  policy_arn = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
}
resource "aws_iam_user_group_membership" "team" {
  user   = aws_iam_user.shop.name
  groups = [aws_iam_group.team.name]
}
resource "aws_iam_group_membership" "others" {
  name  = "others"
  group = aws_iam_group.others.name
  users = [aws_iam_user.shop.name]
}
END
  tofu apply -auto-approve
  tofu plan -detailed-exitcode
}
shared PutObject
answers 200 "$unmanaged" PUT uploads/b
answers 200 "$unmanaged" GET uploads/b
answers 403 "$unmanaged" GET uploads/shop/a
shared DeleteObject
answers 403 "$unmanaged" PUT uploads/b
answers 204 "$unmanaged" DELETE uploads/b

tofu destroy -auto-approve
test "$(weedd s3 policy list | grep -cw team)" = 0
weedd s3 group list | grep 'there are no groups'
answers 404 "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" GET uploads
test "$(weedd s3 key list | grep -cw shop)" = 0
