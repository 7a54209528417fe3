#!/usr/bin/env bash
# Tests managing users, groups, policies and access keys with mc, which is MinIO's client or the
# built-in one. The arguments are the path of mc and the URLs of two gateways, which may be the
# same. Root's credentials are in MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD.
set -euo pipefail
mc=$1 host=${2#http://} other=${3#http://}
MC_CONFIG_DIR=$(mktemp -d)
export MC_CONFIG_DIR
trap 'rm -rf "$MC_CONFIG_DIR"' EXIT
export MC_HOST_root=http://$MINIKV_ROOT_USER:$MINIKV_ROOT_PASSWORD@$host
export MC_HOST_ann=http://ann:ann-secret-1@$other MC_HOST_key=http://anns-$$:anns-key-secret@$other
mc() { "$mc" --quiet "$@" </dev/null; }
# expect_output TEXT COMMAND... checks that the output of an mc command contains TEXT.
expect_output() { local out; out=$(mc "${@:2}" 2>&1) || :; [[ $out == *"$1"* ]] || { echo "mc ${*:2}: no '$1' in: $out"; exit 1; }; }
# refused COMMAND... checks that an mc command fails.
refused() { ! mc "$@" >/dev/null 2>&1 || { echo "not refused: mc $*"; exit 1; }; }

mc mb root/mc-admin
echo words >"$MC_CONFIG_DIR/text"
mc cp "$MC_CONFIG_DIR/text" root/mc-admin/text
cat >"$MC_CONFIG_DIR/read.json" <<'JSON'
{"Version": "2012-10-17", "Statement": [
  {"Effect": "Allow", "Action": ["s3:GetObject", "s3:ListBucket"], "Resource": ["arn:aws:s3:::mc-admin*"]}]}
JSON

mc admin user add root ann ann-secret-1
refused cat ann/mc-admin/text
mc admin policy create root read-one "$MC_CONFIG_DIR/read.json"
mc admin policy attach root read-one --user ann
expect_output words cat ann/mc-admin/text
refused cp "$MC_CONFIG_DIR/text" ann/mc-admin/new
expect_output read-one admin user list root
expect_output mc-admin admin policy info root read-one
refused admin policy remove root read-one
refused admin user list ann

mc admin user disable root ann
refused cat ann/mc-admin/text
mc admin user enable root ann
mc admin policy detach root read-one --user ann
mc admin group add root readers ann
mc admin policy attach root read-one --group readers
expect_output words cat ann/mc-admin/text
expect_output readers admin user info root ann
expect_output ann admin group info root readers
mc admin group disable root readers
refused cat ann/mc-admin/text
mc admin group enable root readers

mc admin accesskey create root ann --access-key anns-$$ --secret-key anns-key-secret --expiry-duration 1h
expect_output words cat key/mc-admin/text
expect_output anns-$$ admin accesskey list root ann
expect_output anns-$$ admin user svcacct list root ann
expect_output "Parent User: ann" admin accesskey info root anns-$$
mc admin accesskey disable root anns-$$
refused cat key/mc-admin/text
mc admin accesskey remove root anns-$$
expect_output "0 drives offline" admin info root
expect_output readers admin policy entities root --policy read-one
mc quota set root/mc-admin --size 1KiB
head -c 2000 /dev/zero >"$MC_CONFIG_DIR/large"
refused cp "$MC_CONFIG_DIR/large" root/mc-admin/large

# Export the identities and the bucket metadata, delete them, and import them again.
mc admin accesskey create root ann --access-key anns-$$ --secret-key anns-key-secret
mc mb root/mc-other
mc version enable root/mc-other
( cd "$MC_CONFIG_DIR"; mc admin cluster iam export root; mc admin cluster bucket export root )
refused admin cluster iam export ann
mc admin user remove root ann
mc admin group remove root readers
mc admin policy remove root read-one
refused cat ann/mc-admin/text
refused cat key/mc-admin/text
mc rb root/mc-other
mc admin cluster iam import root "$MC_CONFIG_DIR/root-iam-info.zip"
mc admin cluster bucket import root "$MC_CONFIG_DIR/root-bucket-metadata.zip"
expect_output words cat ann/mc-admin/text
expect_output words cat key/mc-admin/text
refused cp "$MC_CONFIG_DIR/text" ann/mc-admin/new
expect_output enabled version info root/mc-other
mc rb root/mc-other

mc admin user remove root ann
refused cat ann/mc-admin/text
mc admin group remove root readers
mc admin policy remove root read-one
mc rb --force root/mc-admin
