# shellcheck shell=bash
iam() { aws --endpoint-url "$SECURE" --ca-bundle "$CERTIFICATE" --output text iam "$@"; }
iam create-user --user-name ann --path /staff/ --tags Key=team,Value=web
weedd s3 key add bob >/dev/null
iam list-users --page-size 1 --query 'Users[].Arn' >users
grep -x arn:aws:iam::000000000000:user/staff/ann users
grep -x arn:aws:iam::000000000000:user/bob users
weedd s3 key list | grep -w ann

python3 - <<'END'
import json, os
import boto3
from botocore.exceptions import ClientError


def refusal(call, **parameters):
    try:
        call(**parameters)
    except ClientError as e:
        return type(e).__name__ + " " + str(e)
    raise AssertionError(f"{parameters} was not refused")


def listed(action, items, **parameters):
    pages = iam.get_paginator(action).paginate(PaginationConfig={"PageSize": 1}, **parameters)
    return [item for page in pages for item in page[items]]


iam = boto3.client("iam", endpoint_url=os.environ["ONE"])
boto3.client("s3", endpoint_url=os.environ["ONE"]).create_bucket(Bucket="folders")
keys = [iam.create_access_key(UserName="ann")["AccessKey"] for _ in range(2)]
as_ann = boto3.Session(keys[0]["AccessKeyId"], keys[0]["SecretAccessKey"])
s3 = as_ann.client("s3", endpoint_url=os.environ["TWO"])
assert "AccessDenied" in refusal(s3.put_object, Bucket="folders", Key="ann/a")
assert "--admin" in refusal(as_ann.client("iam", endpoint_url=os.environ["TWO"]).list_users)

for action in "GetObject", "PutObject":
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:" + action, "Resource": "arn:aws:s3:::folders/${aws:username}/*"}]}
    iam.put_user_policy(UserName="ann", PolicyName=action, PolicyDocument=json.dumps(policy, indent=2))
    assert iam.get_user_policy(UserName="ann", PolicyName=action)["PolicyDocument"] == policy
s3.put_object(Bucket="folders", Key="ann/a", Body=b"bytes")
assert s3.get_object(Bucket="folders", Key="ann/a")["Body"].read() == b"bytes"
assert "AccessDenied" in refusal(s3.put_object, Bucket="folders", Key="bob/a")
assert iam.get_access_key_last_used(AccessKeyId=keys[0]["AccessKeyId"])["UserName"] == "ann"

iam.tag_user(UserName="ann", Tags=[{"Key": "city", "Value": "Zürich"}])
assert listed("list_user_tags", "Tags", UserName="ann") == [{"Key": "city", "Value": "Zürich"}, {"Key": "team", "Value": "web"}]
iam.update_access_key(UserName="ann", AccessKeyId=keys[0]["AccessKeyId"], Status="Inactive")
assert "InvalidAccessKeyId" in refusal(s3.get_object, Bucket="folders", Key="ann/a")
assert "serves as a role" in refusal(iam.create_role, RoleName="staff", AssumeRolePolicyDocument="{}")
assert "MalformedPolicyDocumentException" in refusal(iam.put_user_policy, UserName="ann", PolicyName="empty", PolicyDocument="{}")

# Terraform's provider asks these before it deletes a user with force_destroy.
assert iam.list_groups_for_user(UserName="ann")["Groups"] == []
assert iam.list_attached_user_policies(UserName="ann")["AttachedPolicies"] == []
assert iam.list_ssh_public_keys(UserName="ann")["SSHPublicKeys"] == []
assert iam.list_virtual_mfa_devices(AssignmentStatus="Assigned")["VirtualMFADevices"] == []
assert iam.list_mfa_devices(UserName="ann")["MFADevices"] == []
assert iam.list_signing_certificates(UserName="ann")["Certificates"] == []
assert iam.list_service_specific_credentials(UserName="ann")["ServiceSpecificCredentials"] == []
assert "NoSuchEntityException" in refusal(iam.delete_login_profile, UserName="ann")

assert "DeleteConflictException" in refusal(iam.delete_user, UserName="ann")
for name in listed("list_user_policies", "PolicyNames", UserName="ann"):
    iam.delete_user_policy(UserName="ann", PolicyName=name)
for user in "ann", "bob":
    for key in listed("list_access_keys", "AccessKeyMetadata", UserName=user):
        iam.delete_access_key(UserName=user, AccessKeyId=key["AccessKeyId"])
    iam.delete_user(UserName=user)
    assert "NoSuchEntityException" in refusal(iam.get_user, UserName=user)
END
