"""moving.py fill|compare|users fills the server that is left, compares it with the new one, or tries its users at both.

It uses boto3 alone, so it shares no code with the import. SOURCE names the kind of the old server, and OLD and NEW are the URLs.
"""

import gzip
import hashlib
import json
import os
import random
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from typing import Any

import boto3  # type: ignore[import-not-found]
from botocore import UNSIGNED  # type: ignore[import-not-found]
from botocore.config import Config  # type: ignore[import-not-found]
from botocore.exceptions import ClientError  # type: ignore[import-not-found]

SOURCE = os.environ["SOURCE"]
HAS_VERSIONS = SOURCE != "Garage"  # and tags, locks and policies
MIB = 1 << 20


def connect(server: str, key: tuple[str, str] | None = None, anonymous: bool = False) -> Any:
    config = Config(signature_version=UNSIGNED if anonymous else "s3v4", request_checksum_calculation="when_required")
    access_key, secret = key or (None, None)
    return boto3.client("s3", endpoint_url=os.environ[server], config=config, aws_access_key_id=access_key, aws_secret_access_key=secret)


old, new = connect("OLD"), connect("NEW")


def put_in_parts(bucket: str, key: str, parts: dict[int, bytes], **more: str) -> None:
    where = {"Bucket": bucket, "Key": key}
    where["UploadId"] = old.create_multipart_upload(**where, **more)["UploadId"]
    done = [{"PartNumber": n, "ETag": old.upload_part(PartNumber=n, Body=body, **where)["ETag"]} for n, body in parts.items()]
    old.complete_multipart_upload(MultipartUpload={"Parts": done}, **where)


def fill_plain() -> None:
    bucket = {"Bucket": "invoices"}
    old.create_bucket(**bucket)
    keys = ["sp ace +&=%41?#.txt", "ü/日本語 😀", "trail ", "nl\nx", "／wide", "public/a", "k" * 250, "a-b", "a/b", "a.b"]
    if SOURCE != "SeaweedFS":
        keys += ["back\\slash"]
    if SOURCE in ("weedd", "Garage"):
        keys += ["a//b", "x/../z", "/first"]
    for key in keys:
        old.put_object(Key=key, Body=key.encode(), **bucket)
    for key in ["empty-folder/", "empty"]:
        old.put_object(Key=key, **bucket)
    described = {"ContentType": "text/x-odd; charset=latin1", "CacheControl": "max-age=5", "ContentLanguage": "de", "ContentDisposition": 'attachment; filename="a b"'}
    old.put_object(Key="described", Body=b"d", Metadata={"by": "me"}, **described, **bucket)
    old.put_object(Key="gzip", Body=gzip.compress(b"z" * 100), ContentEncoding="gzip", **bucket)
    old.put_object(Key="compressed.txt", Body=b"a line\n" * 50_000, ContentType="text/plain", **bucket)
    put_in_parts("invoices", "uneven", {1: os.urandom(5 * MIB + 7), 2: os.urandom(6 * MIB), 3: b"end"})
    put_in_parts("invoices", "uneven.txt", {1: b"a line\n" * 800_000, 2: b"the end\n" * 1000}, ContentType="text/plain")
    put_in_parts("invoices", "gaps", {2: os.urandom(5 * MIB), 7: b"end"})
    old.create_multipart_upload(Key="never-completed", **bucket)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda i: old.put_object(Key=f"many/{i}", Body=random.randbytes(i % 3000), **bucket), range(int(os.environ["OBJECTS"]))))
    rule = {"ID": "tmp", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 7}}
    old.put_bucket_lifecycle_configuration(LifecycleConfiguration={"Rules": [rule]}, **bucket)
    if SOURCE != "MinIO":
        cors = {"AllowedOrigins": ["https://app.example"], "AllowedMethods": ["GET"], "MaxAgeSeconds": 60}
        old.put_bucket_cors(CORSConfiguration={"CORSRules": [cors]}, **bucket)
    if SOURCE in ("weedd", "Garage"):
        old.put_bucket_website(WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}}, **bucket)
    if HAS_VERSIONS:
        old.put_object_tagging(Key="described", Tagging={"TagSet": [{"Key": "a", "Value": "b c"}]}, **bucket)
        old.put_bucket_tagging(Tagging={"TagSet": [{"Key": "team", "Value": "billing"}]}, **bucket)
        public = {"Effect": "Allow", "Principal": "*" if SOURCE == "SeaweedFS" else {"AWS": ["*"]}, "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::invoices/public/*"]}
        old.put_bucket_policy(Policy=json.dumps({"Version": "2012-10-17", "Statement": [public]}), **bucket)


def fill_history() -> None:
    bucket = {"Bucket": "history"}
    old.create_bucket(**bucket)
    old.put_object(Key="story", Body=b"before versioning", **bucket)
    if not HAS_VERSIONS:
        return
    old.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"}, **bucket)
    for i in range(5):
        old.put_object(Key="story", Body=b"chapter %d" % i, Tagging=f"chapter={i}", **bucket)
        if i % 2:
            old.delete_object(Key="story", **bucket)
    old.put_object(Key="deleted", Body=b"gone", **bucket)
    old.delete_object(Key="deleted", **bucket)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda i: old.put_object(Key="race", Body=b"%d" % i, **bucket), range(24)))


def fill_vault() -> None:
    bucket = {"Bucket": "vault"}
    old.create_bucket(ObjectLockEnabledForBucket=True, **bucket)
    old.put_object(Key="free", Body=b"before the default", **bucket)
    default = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 30}}}
    old.put_object_lock_configuration(ObjectLockConfiguration=default, **bucket)
    checked = {"ChecksumAlgorithm": "CRC32", **bucket}
    old.put_object(Key="usual", Body=b"by default", **checked)
    old.put_object(Key="deed", Body=b"a deed", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=datetime(2090, 1, 1, tzinfo=UTC), **checked)
    old.put_object(Key="held", Body=b"evidence", ObjectLockLegalHoldStatus="ON", **checked)


def fill() -> None:
    fill_plain()
    fill_history()
    if HAS_VERSIONS:
        fill_vault()


def outcome(call: Callable[..., Any], **arguments: Any) -> Any:
    """Returns the answer without what describes the request, or None for a refusal."""
    try:
        return {name: value for name, value in call(**arguments).items() if name not in ("ResponseMetadata", "TransitionDefaultMinimumObjectSize")}
    except ClientError:
        return None


def history_of(s3: Any, bucket: str) -> dict[str, list[Any]]:
    """Returns the versions of each key, and then its delete markers, each in the order of the listing."""
    history: dict[str, list[Any]] = {}
    for page in s3.get_paginator("list_object_versions" if HAS_VERSIONS else "list_objects_v2").paginate(Bucket=bucket):
        for listed in page.get("Versions", []) + page.get("Contents", []) + page.get("DeleteMarkers", []):
            history.setdefault(listed["Key"], []).append(listed)
    # After racing writes, SeaweedFS lists the current version after others.
    return {key: sorted(listed, key=lambda v: ("Size" not in v, not v.get("IsLatest") or v["VersionId"] == "null")) for key, listed in history.items()}


FIELDS = ["ETag", "LastModified", "Metadata", "ContentEncoding", "ContentLanguage", "ContentDisposition", "CacheControl", "ObjectLockMode", "ObjectLockRetainUntilDate"]


def describe(s3: Any, bucket: str, listed: Any) -> dict[str, Any]:
    found = {"listed": (int(listed["LastModified"].timestamp()), listed.get("Size"))}
    if "Size" not in listed:
        return found
    where = {"Bucket": bucket, "Key": listed["Key"]} | ({"VersionId": listed["VersionId"]} if HAS_VERSIONS else {})
    got = s3.get_object(**where)
    tags = s3.get_object_tagging(**where)["TagSet"] if got.get("TagCount") else []
    more = {"bytes": hashlib.sha256(got["Body"].read()).hexdigest(), "tags": tags, "held": got.get("ObjectLockLegalHoldStatus") == "ON"}
    return found | more | {name: got.get(name) for name in FIELDS} | {"type": got.get("ContentType", "binary/octet-stream")}


def compare_bucket(bucket: str) -> int:
    for setting in ["bucket_lifecycle_configuration", "bucket_cors", "bucket_tagging", "object_lock_configuration", "bucket_policy"]:
        a, b = (outcome(getattr(s3, "get_" + setting), Bucket=bucket) for s3 in (old, new))
        assert a == b, (bucket, setting, a, b)
    for setting, field in [("bucket_versioning", "Status"), ("bucket_website", "IndexDocument")]:
        a, b = ((outcome(getattr(s3, "get_" + setting), Bucket=bucket) or {}).get(field) for s3 in (old, new))
        assert a == b, (bucket, setting, a, b)
    theirs, ours = history_of(old, bucket), history_of(new, bucket)
    assert theirs.keys() == ours.keys(), (bucket, theirs.keys() ^ ours.keys())
    for key in theirs if bucket == "history" else []:
        a, b = ((outcome(s3.head_object, Bucket=bucket, Key=key) or {}).get("ETag") for s3 in (old, new))
        assert a == b, (key, "has another current version")
    pairs = [pair for key in theirs for pair in zip(theirs[key], ours[key], strict=True)]
    for a, b in pairs:
        x, y = describe(old, bucket, a), describe(new, bucket, b)
        assert x == y, (bucket, a["Key"], {name: (x[name], y.get(name)) for name in x if x[name] != y.get(name)})
    return len(pairs)


def compare() -> None:
    buckets, ours = ([b["Name"] for b in s3.list_buckets()["Buckets"]] for s3 in (old, new))
    assert sorted(buckets) == ours, (buckets, ours)
    print("equal versions and markers:", {bucket: compare_bucket(bucket) for bucket in buckets})
    first = new.head_object(Bucket="invoices", Key="uneven", PartNumber=1)
    assert (first["ContentLength"], first["PartsCount"]) == (5 * MIB + 7, 3), first
    if HAS_VERSIONS:
        stranger = connect("NEW", anonymous=True)
        assert outcome(stranger.head_object, Bucket="invoices", Key="public/a")
        assert not outcome(stranger.head_object, Bucket="invoices", Key="described")
        deed = history_of(new, "vault")["deed"][0]
        assert outcome(new.delete_object, Bucket="vault", Key="deed", VersionId=deed["VersionId"], BypassGovernanceRetention=True) is None
    new.put_object(Bucket="invoices", Key="after the switch", Body=b"new")


def rights_of(s3: Any) -> str:
    tries: dict[str, Callable[[], Any]] = {
        "read": lambda: outcome(s3.head_object, Bucket="invoices", Key="described"),
        "write": lambda: outcome(s3.put_object, Bucket="invoices", Key="by a user", Body=b"x"),
        "history": lambda: outcome(s3.head_object, Bucket="history", Key="story"),
        "vault": lambda: outcome(s3.head_object, Bucket="vault", Key="deed"),
    }
    return " ".join(name for name, attempt in tries.items() if attempt())


def users() -> None:
    """The users are those of moving-users.sh, and a service account of root."""
    wanted = {"alice": "read write history", "alice-job": "read write history", "bob": "read history vault", "carol": "read write", "dave": ""}
    wanted["root-job"] = "read write history vault"
    for name, rights in wanted.items():
        found = [rights_of(connect(server, (name, "secret of " + name))) for server in ("OLD", "NEW")]
        assert found == [rights, rights], (name, found)


{"fill": fill, "compare": compare, "users": users}[sys.argv[1]]()
