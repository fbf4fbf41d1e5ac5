# shellcheck shell=bash
python3 - <<'PYTHON'
import os, pathlib, subprocess, urllib.request
import boto3, botocore.config

one, two, secure = (boto3.client("s3", endpoint_url=os.environ[node], verify=os.environ["CERTIFICATE"], region_name="us-east-1")
                    for node in ("ONE", "TWO", "SECURE"))
trailers = set()
secure.meta.events.register("before-send", lambda request, **_: trailers.add(request.headers.get("X-Amz-Trailer")))

one.create_bucket(Bucket="boto3")
tree = pathlib.Path(os.environ["TREE"])
files = {str(path.relative_to(tree)): path for path in tree.rglob("*") if path.is_file()}
for writer in one, secure:
    for key, path in files.items():
        writer.upload_file(str(path), "boto3", key, ExtraArgs={"Metadata": {"colour": "green"}})
        got = two.get_object(Bucket="boto3", Key=key)
        assert got["Body"].read() == path.read_bytes() and got["Metadata"] == {"colour": "green"}, key
assert trailers - {None}, "no request had a trailer"

# In this region, URLs and forms have signatures of version 2.
for key, path in files.items():
    url = two.generate_presigned_url("get_object", {"Bucket": "boto3", "Key": key})
    assert "AWSAccessKeyId=" in url and urllib.request.urlopen(url).read() == path.read_bytes(), url
version4 = boto3.client("s3", endpoint_url=os.environ["TWO"], region_name="us-east-1", config=botocore.config.Config(signature_version="s3v4"))
url = version4.generate_presigned_url("get_object", {"Bucket": "boto3", "Key": "small"})
assert "X-Amz-Signature=" in url and urllib.request.urlopen(url).read() == files["small"].read_bytes(), url
try:
    urllib.request.urlopen(two.generate_presigned_url("get_bucket_policy_status", {"Bucket": "boto3"}))
    raise AssertionError("a URL with a subresource that it does not sign was served")
except urllib.error.HTTPError as refusal:
    assert b"version 4" in refusal.read()
form = one.generate_presigned_post("boto3", "posted")
assert "AWSAccessKeyId" in form["fields"], form
fields = [word for name, value in form["fields"].items() for word in ("--form-string", f"{name}={value}")]
subprocess.run(["curl", "-fsS", *fields, "-F", f"file=@{files['small']}", form["url"]], check=True)
assert secure.get_object(Bucket="boto3", Key="posted")["Body"].read() == files["small"].read_bytes()

pages = two.get_paginator("list_objects_v2").paginate(Bucket="boto3", PaginationConfig={"PageSize": 2})
keys = [entry["Key"] for page in pages for entry in page["Contents"]]
assert keys == sorted([*files, "posted"]), keys
secure.delete_objects(Bucket="boto3", Delete={"Objects": [{"Key": key} for key in keys]})
one.delete_bucket(Bucket="boto3")
PYTHON
