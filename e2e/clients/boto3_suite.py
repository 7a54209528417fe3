"""Tests the S3 API with boto3: objects, multipart uploads, listings, presigned URLs and errors."""
import io
import os
import random
import subprocess
import sys
import threading

import boto3
from boto3.s3.transfer import TransferConfig
from botocore.config import Config
from botocore.exceptions import ClientError

endpoint, label = sys.argv[1], sys.argv[2]
# Like other S3 clients, retry after 503 SlowDown, which the server may return if the machine
# stalls.
s3 = boto3.client("s3", endpoint_url=endpoint, config=Config(
    signature_version="s3v4", s3={"addressing_style": "path"}, retries={"mode": "standard", "total_max_attempts": 4}))
bucket = "boto-" + label
new = tuple(int(p) for p in boto3.__version__.split(".")[:2]) >= (1, 36)
rng = random.Random(7)


def fails(status, code, call, **kw):
    try:
        call(**kw)
    except ClientError as e:
        got = (e.response["ResponseMetadata"]["HTTPStatusCode"], e.response["Error"]["Code"])
        assert got == (status, code), (got, (status, code))
        return e
    raise AssertionError(f"no {code}")


s3.create_bucket(Bucket=bucket)
assert bucket in [b["Name"] for b in s3.list_buckets()["Buckets"]]
assert s3.get_bucket_location(Bucket=bucket)["LocationConstraint"] is None

# Objects of several sizes, their metadata, and range requests.
for size in (0, 1, 70000, 5 << 20):
    body = rng.randbytes(size)
    s3.put_object(Bucket=bucket, Key=f"size/{size}", Body=body, Metadata={"foo": "bar", "MiXed": "case"}, CacheControl="no-cache")
    got = s3.get_object(Bucket=bucket, Key=f"size/{size}")
    assert got["Body"].read() == body
    assert got["Metadata"] == {"foo": "bar", "mixed": "case"}, got["Metadata"]
    assert got["CacheControl"] == "no-cache" and got["ContentType"] == "binary/octet-stream"
body = rng.randbytes(100000)
s3.put_object(Bucket=bucket, Key="r", Body=body)
for spec, want in (("bytes=0-9", body[:10]), ("bytes=-5", body[-5:]), ("bytes=99990-200000", body[99990:])):
    got = s3.get_object(Bucket=bucket, Key="r", Range=spec)
    assert got["Body"].read() == want and got["ResponseMetadata"]["HTTPStatusCode"] == 206
fails(416, "InvalidRange", s3.get_object, Bucket=bucket, Key="r", Range="bytes=100000-")

# Multipart uploads, downloads and copies through the threaded transfer manager.
big = rng.randbytes(23 << 20)
s3.upload_fileobj(io.BytesIO(big), bucket, "big", Config=TransferConfig(multipart_threshold=5 << 20, multipart_chunksize=5 << 20))
out = io.BytesIO()
s3.download_fileobj(bucket, "big", out, Config=TransferConfig(multipart_threshold=5 << 20, multipart_chunksize=5 << 20))
assert out.getvalue() == big
assert s3.head_object(Bucket=bucket, Key="big")["ETag"].endswith('-5"')
s3.copy({"Bucket": bucket, "Key": "big"}, bucket, "big-copy", Config=TransferConfig(multipart_threshold=5 << 20, multipart_chunksize=6 << 20))
assert s3.get_object(Bucket=bucket, Key="big-copy")["Body"].read() == big
if new:
    for alg in ("CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"):
        try:
            s3.put_object(Bucket=bucket, Key="c/" + alg, Body=b"checked", ChecksumAlgorithm=alg)
        except Exception as e:  # CRC32C and CRC64NVME need the optional awscrt
            assert "awscrt" in str(e).lower() or "crt" in str(e).lower(), e
            continue
        got = s3.get_object(Bucket=bucket, Key="c/" + alg, ChecksumMode="ENABLED")
        assert got["Body"].read() == b"checked" and got["Checksum" + alg]
    got = s3.get_object_attributes(Bucket=bucket, Key="big", ObjectAttributes=["ETag", "ObjectParts", "ObjectSize", "Checksum"])
    assert got["ObjectSize"] == len(big) and got["ObjectParts"]["TotalPartsCount"] == 5, got

# Paginated listings with small pages, and common prefixes.
for k in ("p/a", "p/b/1", "p/b/2", "p/c", "p/ü"):
    s3.put_object(Bucket=bucket, Key=k, Body=k.encode())
keys = [o["Key"] for p in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix="p/", PaginationConfig={"PageSize": 1}) for o in p.get("Contents", [])]
assert keys == ["p/a", "p/b/1", "p/b/2", "p/c", "p/ü"], keys
pages = list(s3.get_paginator("list_objects").paginate(Bucket=bucket, Prefix="p/", Delimiter="/", PaginationConfig={"PageSize": 2}))
assert [c["Prefix"] for p in pages for c in p.get("CommonPrefixes", [])] == ["p/b/"]
assert [o["Key"] for p in pages for o in p.get("Contents", [])] == ["p/a", "p/c", "p/ü"]

# Conditional requests, tags and errors.
if new:
    fails(412, "PreconditionFailed", s3.put_object, Bucket=bucket, Key="r", Body=b"", IfNoneMatch="*")
fails(304, "304", s3.get_object, Bucket=bucket, Key="r", IfNoneMatch=s3.head_object(Bucket=bucket, Key="r")["ETag"])
s3.put_object_tagging(Bucket=bucket, Key="r", Tagging={"TagSet": [{"Key": "k", "Value": "v"}]})
assert s3.get_object_tagging(Bucket=bucket, Key="r")["TagSet"] == [{"Key": "k", "Value": "v"}]
s3.delete_object_tagging(Bucket=bucket, Key="r")
assert s3.get_object_tagging(Bucket=bucket, Key="r")["TagSet"] == []
fails(404, "NoSuchKey", s3.get_object, Bucket=bucket, Key="absent")
fails(404, "NoSuchBucket", s3.list_objects_v2, Bucket="no-such-bucket-here")
fails(409, "BucketNotEmpty", s3.delete_bucket, Bucket=bucket)
# Reading a configuration that was never set gives the same response as on AWS, so that tools that
# inspect a bucket first can proceed.
assert "Status" not in s3.get_bucket_versioning(Bucket=bucket)
acl = s3.get_bucket_acl(Bucket=bucket)
assert [g["Permission"] for g in acl["Grants"]] == ["FULL_CONTROL"] and acl["Grants"][0]["Grantee"]["ID"] == acl["Owner"]["ID"], acl
assert s3.get_object_acl(Bucket=bucket, Key="r")["Grants"][0]["Permission"] == "FULL_CONTROL"
assert s3.get_bucket_request_payment(Bucket=bucket)["Payer"] == "BucketOwner"
for call, code in (
    (s3.get_bucket_policy, "NoSuchBucketPolicy"),
    (s3.get_bucket_policy_status, "NoSuchBucketPolicy"),
    (s3.get_bucket_tagging, "NoSuchTagSet"),
    (s3.get_bucket_lifecycle_configuration, "NoSuchLifecycleConfiguration"),
    (s3.get_bucket_cors, "NoSuchCORSConfiguration"),
    (s3.get_bucket_website, "NoSuchWebsiteConfiguration"),
    (s3.get_bucket_encryption, "ServerSideEncryptionConfigurationNotFoundError"),
    (s3.get_bucket_replication, "ReplicationConfigurationNotFoundError"),
    (s3.get_bucket_ownership_controls, "OwnershipControlsNotFoundError"),
    (s3.get_public_access_block, "NoSuchPublicAccessBlockConfiguration"),
    (s3.get_object_lock_configuration, "ObjectLockConfigurationNotFoundError"),
):
    fails(404, code, call, Bucket=bucket)
for call in (s3.get_bucket_logging, s3.get_bucket_notification_configuration, s3.get_bucket_accelerate_configuration):
    assert set(call(Bucket=bucket)) == {"ResponseMetadata"}
for name in ("policy", "cors", "lifecycle", "tagging", "website", "encryption", "replication", "ownership_controls"):
    getattr(s3, "delete_bucket_" + name)(Bucket=bucket)
s3.put_bucket_acl(Bucket=bucket, AccessControlPolicy={"Owner": acl["Owner"], "Grants": acl["Grants"]})
s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration={})
assert not s3.list_bucket_inventory_configurations(Bucket=bucket)["IsTruncated"]
fails(404, "NoSuchConfiguration", s3.get_bucket_metrics_configuration, Bucket=bucket, Id="x")
fails(400, "InvalidRequest", s3.put_bucket_replication, Bucket=bucket, ReplicationConfiguration={
    "Role": "arn:aws:iam::000000000000:role/r", "Rules": [{"Status": "Enabled", "Destination": {"Bucket": "arn:aws:s3:::other"}}]})
fails(404, "NoSuchUpload", s3.abort_multipart_upload, Bucket=bucket, Key="r", UploadId="nope")

# Versioning: read an old version, undelete an object by removing its delete marker, and empty the
# bucket.
kept = bucket + "-versions"
s3.create_bucket(Bucket=kept)
s3.put_bucket_versioning(Bucket=kept, VersioningConfiguration={"Status": "Enabled"})
one, two = (s3.put_object(Bucket=kept, Key="k", Body=b)["VersionId"] for b in (b"one", b"two"))
marker = s3.delete_object(Bucket=kept, Key="k")["VersionId"]
fails(404, "NoSuchKey", s3.get_object, Bucket=kept, Key="k")
assert s3.get_object(Bucket=kept, Key="k", VersionId=one)["Body"].read() == b"one"
s3.delete_object(Bucket=kept, Key="k", VersionId=marker)
assert s3.get_object(Bucket=kept, Key="k")["VersionId"] == two
boto3.resource("s3", endpoint_url=endpoint).Bucket(kept).object_versions.delete()
s3.delete_bucket(Bucket=kept)

# Error responses name the part, upload or argument that they are about.
up = {"Bucket": bucket, "Key": "m", "UploadId": s3.create_multipart_upload(Bucket=bucket, Key="m")["UploadId"]}
parts = [{"PartNumber": n, "ETag": s3.upload_part(**up, PartNumber=n, Body=b"small")["ETag"]} for n in (1, 2)]
fails(400, "InvalidRequest", s3.complete_multipart_upload, **up)
e = fails(400, "EntityTooSmall", s3.complete_multipart_upload, **up, MultipartUpload={"Parts": parts}).response["Error"]
assert (e["PartNumber"], e["ETag"]) == ("1", parts[0]["ETag"].strip('"')), e
e = fails(400, "InvalidPart", s3.complete_multipart_upload, **up, MultipartUpload={"Parts": [dict(parts[0], PartNumber=3)]}).response["Error"]
assert (e["PartNumber"], e["UploadId"]) == ("3", up["UploadId"]), e
if new:
    fails(400, "InvalidRequest", s3.complete_multipart_upload, **up, ChecksumType="COMPOSITE", MultipartUpload={"Parts": parts[:1]})
    whole = s3.get_object(Bucket=bucket, Key="r", Range="bytes=0-", ChecksumMode="ENABLED")
    assert whole["ResponseMetadata"]["HTTPStatusCode"] == 206 and whole["ChecksumCRC32"] and whole["Body"].read() == body
fails(400, "InvalidRequest", s3.upload_part_copy, **up, PartNumber=3, CopySource=f"{bucket}/r", CopySourceRange="bytes=100000-100001")
s3.abort_multipart_upload(**up)
e = fails(400, "InvalidArgument", s3.get_object, Bucket=bucket, Key="r", VersionId="x").response["Error"]
assert e["ArgumentName"] == "versionId", e
out = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "r", "VersionId": "x"}]})
assert out["Errors"][0]["Code"] == "NoSuchVersion", out

# Presigned GET and PUT.
curl = ["curl", "-fsS"] + (["--cacert", os.environ["AWS_CA_BUNDLE"]] if endpoint.startswith("https") else [])
url = s3.generate_presigned_url("put_object", Params={"Bucket": bucket, "Key": "signed +ü"}, ExpiresIn=600)
subprocess.run(curl + ["-X", "PUT", "--data-binary", "@-", url], input=b"by url", check=True)
url = s3.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "signed +ü"}, ExpiresIn=600)
assert subprocess.run(curl + [url], stdout=subprocess.PIPE, check=True).stdout == b"by url"

# Cross-origin requests (CORS).
rules = [{"ID": "app", "AllowedOrigins": ["https://app.example"], "AllowedMethods": ["PUT", "GET"], "AllowedHeaders": ["*"], "ExposeHeaders": ["ETag"],
          "MaxAgeSeconds": 60}]
s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": rules})
assert s3.get_bucket_cors(Bucket=bucket)["CORSRules"] == rules
out = subprocess.run(curl + ["-I", "-X", "GET", "-H", "Origin: https://app.example", url], stdout=subprocess.PIPE, check=True).stdout.lower()
assert b"access-control-allow-origin: https://app.example" in out and b"access-control-expose-headers: etag" in out, out
s3.delete_bucket_cors(Bucket=bucket)

# Browser form uploads (POST), signed with Signature Version 4 and Version 2.
for version in ("s3v4", "s3"):
    signer = boto3.client("s3", endpoint_url=endpoint, config=Config(signature_version=version, s3={"addressing_style": "path"}))
    form = signer.generate_presigned_post(bucket, "form/${filename}", Fields={"success_action_status": "201"}, Conditions=[
        {"success_action_status": "201"}, ["content-length-range", 1, 10]])
    fields = [a for name, value in form["fields"].items() for a in ("-F", f"{name}={value}")]
    out = subprocess.run(curl + fields + ["-F", f"file=@-;filename={version} ü.txt", form["url"]], input=b"by form", stdout=subprocess.PIPE, check=True).stdout
    assert f"<Key>form/{version} ü.txt</Key>".encode() in out, out
    assert s3.get_object(Bucket=bucket, Key=f"form/{version} ü.txt")["Body"].read() == b"by form"
    out = subprocess.run(curl[:1] + ["-sS"] + curl[2:] + fields + ["-F", "file=longer than ten", form["url"]], stdout=subprocess.PIPE, check=True).stdout
    assert b"<Code>EntityTooLarge</Code>" in out, out

# Without signature_version, boto3 presigns with Signature Version 2 for a custom endpoint. It also
# signs for its configured region, which the server must accept.
plain = boto3.client("s3", endpoint_url=endpoint, region_name="eu-west-1")
assert bucket in [b["Name"] for b in plain.list_buckets()["Buckets"]]
url = plain.generate_presigned_url("put_object", Params={"Bucket": bucket, "Key": "v2 +ü", "ContentType": "text/plain", "Metadata": {"a": "b"}})
assert "AWSAccessKeyId=" in url, url
subprocess.run(curl + ["-X", "PUT", "--data-binary", "@-", "-H", "Content-Type: text/plain", url], input=b"by url", check=True)
got = plain.head_object(Bucket=bucket, Key="v2 +ü")
assert got["ContentType"] == "text/plain" and got["Metadata"] == {"a": "b"}, got
url = plain.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "v2 +ü", "ResponseContentDisposition": 'attachment; filename="a b"'})
out = subprocess.run(curl + ["-i", url], stdout=subprocess.PIPE, check=True).stdout
assert out.endswith(b"by url") and b'filename="a b"' in out, out
url = plain.generate_presigned_url("list_objects_v2", Params={"Bucket": bucket, "Prefix": "v2"})
assert b"<KeyCount>1<" in subprocess.run(curl + [url], stdout=subprocess.PIPE, check=True).stdout
url = plain.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "v2 +ü"}, ExpiresIn=-5)
assert b"Request has expired" in subprocess.run([a for a in curl if a != "-fsS"] + ["-s", url], stdout=subprocess.PIPE, check=True).stdout

# Server-side encryption: SSE-S3, SSE-KMS, and SSE-C, which requires TLS.
ways = [{"ServerSideEncryption": "AES256"}, {"ServerSideEncryption": "aws:kms", "SSEKMSEncryptionContext": "eyJhIjoiYiJ9"}]
if endpoint.startswith("https"):
    ways.append({"SSECustomerAlgorithm": "AES256", "SSECustomerKey": b"k" * 32})
for way in ways:
    own = way if "SSECustomerKey" in way else {}
    s3.upload_fileobj(io.BytesIO(b"sealed " * 2000000), bucket, "sealed", ExtraArgs=way)
    got = s3.get_object(Bucket=bucket, Key="sealed", Range="bytes=7000000-7000013", **own)
    assert got["Body"].read() == b"sealed sealed ", way
    assert got.get("ServerSideEncryption") == way.get("ServerSideEncryption"), got
    if not own:
        s3.copy_object(CopySource={"Bucket": bucket, "Key": "sealed"}, Bucket=bucket, Key="copied")
        assert s3.head_object(Bucket=bucket, Key="copied")["ServerSideEncryption"] == "AES256"
if len(ways) > 2:
    fails(400, "InvalidRequest", s3.get_object, Bucket=bucket, Key="sealed")
else:
    fails(400, "InvalidArgument", s3.put_object, Bucket=bucket, Key="sealed", SSECustomerAlgorithm="AES256", SSECustomerKey=b"k" * 32)

# Concurrent uploads.
errors = []


def worker(i):
    try:
        for j in range(20):
            s3.put_object(Bucket=bucket, Key=f"t/{i}/{j}", Body=b"x" * j)
    except Exception as e:
        errors.append(e)


threads = [threading.Thread(target=worker, args=(i,)) for i in range(8)]
[t.start() for t in threads]
[t.join() for t in threads]
assert not errors, errors
total = 0
for p in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket):
    out = s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": o["Key"]} for o in p["Contents"]]})
    assert "Errors" not in out
    total += len(out["Deleted"])
assert total >= 160

# Empty the bucket by listing and deleting versions, as cleanup scripts do.
for i in range(5):
    s3.put_object(Bucket=bucket, Key=f"v {i % 2}/ü&{i}", Body=b"v")
pages = list(s3.get_paginator("list_object_versions").paginate(Bucket=bucket, PaginationConfig={"PageSize": 1}))
assert [(v["Key"], v["VersionId"], v["IsLatest"]) for p in pages for v in p.get("Versions", [])] == sorted(
    (f"v {i % 2}/ü&{i}", "null", True) for i in range(5)), pages
pages = list(s3.get_paginator("list_object_versions").paginate(Bucket=bucket, Delimiter="/", PaginationConfig={"PageSize": 1}))
assert [c["Prefix"] for p in pages for c in p.get("CommonPrefixes", [])] == ["v 0/", "v 1/"], pages
resource = boto3.resource("s3", endpoint_url=endpoint, config=s3.meta.config)
for r in resource.Bucket(bucket).object_versions.delete():
    assert "Errors" not in r, r
assert not s3.list_object_versions(Bucket=bucket).get("Versions")
s3.delete_bucket(Bucket=bucket)
print("boto3", boto3.__version__, "ok")
