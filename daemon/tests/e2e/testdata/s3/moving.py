"""moving.py fill|compare OLD NEW fills the server that is left, or compares it with the new one."""
import gzip, io, json, os, sys
import boto3
from boto3.s3.transfer import TransferConfig
from botocore.exceptions import ClientError

old, new = (boto3.client("s3", endpoint_url=url) for url in sys.argv[2:4])
bucket = {"Bucket": "invoices"}


def fill():
    old.create_bucket(**bucket)
    for key in ["sp ace +&=%41?#.txt", "ü/日本語 😀", "trail ", "nl\nx", "back\\slash", "／wide", "public/a", "k" * 250]:
        old.put_object(Key=key, Body=key.encode(), **bucket)
    for key in ["public/", "empty-folder/", "empty"]:
        old.put_object(Key=key, **bucket)
    for key in ["a//b", "x/../z", "x/./y"]:
        try:
            old.put_object(Key=key, Body=key.encode(), **bucket)
        except ClientError as e:
            assert e.response["Error"]["Code"].startswith("XMinio"), e
    old.put_object(Key="described", Body=b"d", ContentType="text/x-odd; charset=latin1", CacheControl="max-age=5", ContentLanguage="de",
                   ContentDisposition='attachment; filename="a b"', Metadata={"by": "me"}, Tagging="a=b&c=d", **bucket)
    old.put_object(Key="old", Body=b"o", Metadata={"mtime": "1000000000.5"}, **bucket)
    old.put_object(Key="gzip", Body=gzip.compress(b"z" * 100), ContentEncoding="gzip", **bucket)
    old.upload_fileobj(io.BytesIO(os.urandom(6 << 20)), Key="parts", Config=TransferConfig(multipart_threshold=1, multipart_chunksize=5 << 20), **bucket)
    statement = {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::invoices/public/*"]}
    old.put_bucket_policy(Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}), **bucket)
    rule = {"ID": "tmp", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 7}}
    old.put_bucket_lifecycle_configuration(LifecycleConfiguration={"Rules": [rule]}, **bucket)


def compare():
    for listed in old.list_objects_v2(**bucket)["Contents"]:
        key = listed["Key"]
        a, b = (s3.get_object(Key=key, **bucket) for s3 in (old, new))
        assert a["Body"].read() == b["Body"].read(), key
        for name in "ContentType ContentEncoding ContentLanguage ContentDisposition CacheControl TagCount".split():
            assert a.get(name) == b.get(name), (key, name, a.get(name), b.get(name))
        assert a["Metadata"].items() <= b["Metadata"].items(), (key, a["Metadata"], b["Metadata"])
        assert a["ETag"] == b["ETag"] or key == "parts", key
    written = old.head_object(Key="described", **bucket)["LastModified"].timestamp()
    assert int(float(new.head_object(Key="described", **bucket)["Metadata"]["mtime"])) == written
    assert "invoices/public/*" in new.get_bucket_policy(**bucket)["Policy"]
    assert new.get_bucket_lifecycle_configuration(**bucket)["Rules"][0]["Expiration"]["Days"] == 7


{"fill": fill, "compare": compare}[sys.argv[1]]()
