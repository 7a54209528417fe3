"""Tests managing users, groups, policies and access keys with boto3, as scripts and Terraform do."""
import json
import sys

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

endpoint, other, label = sys.argv[1:]  # the URLs of two gateways, which may be the same
name = "iam-" + label
iam = boto3.client("iam", endpoint_url=endpoint)


def allow(actions, resource="*"):
    return json.dumps({"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": actions, "Resource": resource}})


def refused(code, call, **kw):
    try:
        call(**kw)
    except ClientError as e:
        assert e.response["Error"]["Code"] == code, (e.response["Error"], code)
        return
    raise AssertionError(f"no {code}")


user = iam.create_user(UserName=name, Path="/ci/", Tags=[{"Key": "a", "Value": "b"}])["User"]
assert user["Arn"].endswith(f":user/ci/{name}") and user["UserId"].startswith("AIDA"), user
refused("EntityAlreadyExists", iam.create_user, UserName=name.upper())
refused("NoSuchEntity", iam.get_user, UserName=name + "-none")
assert name in [u["UserName"] for p in iam.get_paginator("list_users").paginate(PaginationConfig={"PageSize": 1}) for u in p["Users"]]

policy = iam.create_policy(PolicyName=name, PolicyDocument=allow("s3:GetObject"))["Policy"]["Arn"]
assert iam.get_policy_version(PolicyArn=policy, VersionId="v1")["PolicyVersion"]["Document"] == json.loads(allow("s3:GetObject"))
group = iam.create_group(GroupName=name)["Group"]
iam.add_user_to_group(GroupName=name, UserName=name)
iam.attach_group_policy(GroupName=name, PolicyArn=policy)
assert [u["UserName"] for u in iam.get_group(GroupName=name)["Users"]] == [name]
readonly = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
iam.attach_user_policy(UserName=name, PolicyArn=readonly)
assert name in [u["UserName"] for p in iam.get_paginator("list_entities_for_policy").paginate(PolicyArn=readonly) for u in p["PolicyUsers"]]
iam.detach_user_policy(UserName=name, PolicyArn=readonly)
refused("DeleteConflict", iam.delete_policy, PolicyArn=policy)
refused("MalformedPolicyDocument", iam.put_user_policy, UserName=name, PolicyName="p", PolicyDocument="{}")

key = iam.create_access_key(UserName=name)["AccessKey"]
s3 = boto3.client("s3", endpoint_url=other, aws_access_key_id=key["AccessKeyId"], aws_secret_access_key=key["SecretAccessKey"],
                  config=Config(s3={"addressing_style": "path"}))
root = boto3.client("s3", endpoint_url=endpoint, config=Config(s3={"addressing_style": "path"}))
root.create_bucket(Bucket=name)
root.put_object(Bucket=name, Key="k", Body=b"v")
assert s3.get_object(Bucket=name, Key="k")["Body"].read() == b"v"
refused("AccessDenied", s3.put_object, Bucket=name, Key="k", Body=b"w")
iam.create_policy_version(PolicyArn=policy, PolicyDocument=allow("s3:PutObject"), SetAsDefault=True)
s3.put_object(Bucket=name, Key="k", Body=b"w")  # the new policy applies immediately at the other gateway
refused("AccessDenied", s3.get_object, Bucket=name, Key="k")
iam.update_access_key(UserName=name, AccessKeyId=key["AccessKeyId"], Status="Inactive")
try:
    s3.put_object(Bucket=name, Key="k", Body=b"x")
    raise AssertionError("a disabled key works")
except ClientError as e:
    assert e.response["ResponseMetadata"]["HTTPStatusCode"] == 403, e.response

iam.delete_access_key(UserName=name, AccessKeyId=key["AccessKeyId"])
iam.detach_group_policy(GroupName=name, PolicyArn=policy)
iam.remove_user_from_group(GroupName=name, UserName=name)
iam.delete_policy_version(PolicyArn=policy, VersionId="v1")
iam.delete_policy(PolicyArn=policy)
iam.delete_group(GroupName=name)
iam.delete_user(UserName=name)
root.delete_object(Bucket=name, Key="k")
root.delete_bucket(Bucket=name)
