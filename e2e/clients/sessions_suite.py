"""Tests temporary credentials with boto3, with the session token in a header, a URL and a form."""
import json
import subprocess
import sys

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

endpoint, other, label = sys.argv[1:]  # the URLs of two gateways, which may be the same
name, bucket = "suite-" + label, "sessions-" + label


def client(service, version="s3v4", **credentials):
    return boto3.client(service, endpoint_url=other if credentials else endpoint, config=Config(signature_version=version, s3={"addressing_style": "path"}), **credentials)


def refused(code, call, **kw):
    try:
        call(**kw)
    except ClientError as e:
        assert e.response["Error"]["Code"] == code, (e.response["Error"], code)
        return
    raise AssertionError(f"no {code}")


def credentials(answer):
    c = answer["Credentials"]
    return {"aws_access_key_id": c["AccessKeyId"], "aws_secret_access_key": c["SecretAccessKey"], "aws_session_token": c["SessionToken"]}


root, iam, sts = client("s3"), client("iam", None), client("sts", None)
root.create_bucket(Bucket=bucket)
account = sts.get_caller_identity()["Account"]
role = iam.create_role(RoleName=name, AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": {
    "Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": account}}}))["Role"]
iam.put_role_policy(RoleName=name, PolicyName="p", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": {
    "Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject"], "Resource": f"arn:aws:s3:::{bucket}/*"}}))
session = sts.assume_role(RoleArn=role["Arn"], RoleSessionName="boto", DurationSeconds=900)
assert session["AssumedRoleUser"]["Arn"].endswith(f":assumed-role/{name}/boto"), session
mine = credentials(session)
assert client("sts", None, **mine).get_caller_identity()["Arn"] == session["AssumedRoleUser"]["Arn"]
s3 = client("s3", **mine)
s3.put_object(Bucket=bucket, Key="k", Body=b"by header")
refused("AccessDenied", s3.delete_object, Bucket=bucket, Key="k")
limited = sts.assume_role(RoleArn=role["Arn"], RoleSessionName="boto", PolicyArns=[{"arn": "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"}])
refused("AccessDenied", client("s3", **credentials(limited)).put_object, Bucket=bucket, Key="k", Body=b"more than the limit")
refused("InvalidToken", client("s3", **dict(mine, aws_session_token="x")).get_object, Bucket=bucket, Key="k")

curl = ["curl", "-fsS"]
for version in ("s3v4", "s3"):  # "s3" is Signature Version 2, botocore's default for presigning at a custom endpoint
    signer = client("s3", version, **mine)
    key = {"Bucket": bucket, "Key": "by " + version}
    subprocess.run(curl + ["-X", "PUT", "-H", "Content-Type:", "--data-binary", "@-", signer.generate_presigned_url("put_object", Params=key)], input=b"by url", check=True)
    url = signer.generate_presigned_url("get_object", Params=key)
    assert subprocess.run(curl + [url], stdout=subprocess.PIPE, check=True).stdout == b"by url"
    assert subprocess.run(curl + [url.replace("oken=", "oken=x")], stderr=subprocess.DEVNULL).returncode == 22
    form = signer.generate_presigned_post(Bucket=bucket, Key="form " + version)
    fields = [a for k, v in form["fields"].items() for a in ("-F", f"{k}={v}")]
    subprocess.run(curl + fields + ["-F", "file=by form", form["url"]], check=True)
    assert s3.get_object(Bucket=bucket, Key="form " + version)["Body"].read() == b"by form"

own = client("s3", **credentials(sts.get_session_token()))
assert own.list_objects_v2(Bucket=bucket)["KeyCount"] == 5
iam.delete_role_policy(RoleName=name, PolicyName="p")
refused("AccessDenied", s3.get_object, Bucket=bucket, Key="k")
iam.delete_role(RoleName=name)
refused("AccessDenied", s3.get_object, Bucket=bucket, Key="k")
refused("InvalidToken", s3.get_object, Bucket=bucket, Key="k")
for o in own.list_objects_v2(Bucket=bucket)["Contents"]:
    own.delete_object(Bucket=bucket, Key=o["Key"])
own.delete_bucket(Bucket=bucket)
