# shellcheck shell=bash
python3 - <<'END'
import os, subprocess, urllib.request
import boto3

bucket, s3 = os.environ["BUCKET"], boto3.client("s3")
s3.create_bucket(Bucket=bucket)
assert f":assumed-role/{bucket}/" in boto3.client("sts", region_name="us-east-1").get_caller_identity()["Arn"]

# By default, boto3 signs forms and URLs with version 2.
form = s3.generate_presigned_post(bucket, "form")
fields = [arg for name, value in form["fields"].items() for arg in ("--form-string", f"{name}={value}")]
subprocess.run(["curl", "-fsS", *fields, "--form-string", "file=bytes", form["url"]], check=True)
link = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "form"})
assert urllib.request.urlopen(link).read() == b"bytes"
END
