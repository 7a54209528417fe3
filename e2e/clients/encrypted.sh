#!/usr/bin/env bash
# Tests server-side encryption with the AWS CLI and rclone against a server with TLS, and then
# checks that neither the plaintext nor the customer's key was stored.
#
#   e2e/clients/encrypted.sh S3-URL CERTIFICATE DATA-FOLDER MINIKV REST-URL [RCLONE]
set -euo pipefail
s3=$1 cert=$2 data=$3 minikv=$4 rest=$5 rclone=${6:-}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
known=the-known-words-that-nobody-may-find
for _ in $(seq 300000); do printf '%s\n' $known; done >"$work/large" # larger than two blobs
printf '%s' $known >"$work/small"
aws() { AWS_CA_BUNDLE=$cert command aws --endpoint-url "$s3" "$@"; }
key=0123456789abcdef0123456789abcdef
printf %s $key >"$work/key"

aws s3 mb s3://sealed
for f in large small; do
  aws s3 cp --no-progress --sse AES256 "$work/$f" "s3://sealed/store-$f"
  aws s3 cp --no-progress --sse aws:kms "$work/$f" "s3://sealed/kms-$f"
  aws s3 cp --no-progress --sse-c AES256 --sse-c-key "fileb://$work/key" "$work/$f" "s3://sealed/mine-$f"
  aws s3 cp --no-progress "s3://sealed/store-$f" - | cmp - "$work/$f"
  aws s3 cp --no-progress "s3://sealed/kms-$f" - | cmp - "$work/$f"
  aws s3 cp --no-progress --sse-c AES256 --sse-c-key "fileb://$work/key" "s3://sealed/mine-$f" - | cmp - "$work/$f"
  ! aws s3 cp --no-progress "s3://sealed/mine-$f" - >/dev/null 2>&1 || exit 1
done
[ "$(aws s3api head-object --bucket sealed --key store-large --query ServerSideEncryption --output text)" = AES256 ]
aws s3api put-bucket-encryption --bucket sealed \
  --server-side-encryption-configuration '{"Rules":[{"ApplyServerSideEncryptionByDefault":{"SSEAlgorithm":"AES256"}}]}'
aws s3 cp --no-progress "$work/large" s3://sealed/by-default
aws s3 cp --no-progress s3://sealed/by-default s3://sealed/copy
aws s3 cp --no-progress s3://sealed/copy - | cmp - "$work/large"

if [ -n "$rclone" ]; then
  cat >"$work/rclone.conf" <<CONF
[mk]
type = s3
provider = Other
access_key_id = $AWS_ACCESS_KEY_ID
secret_access_key = $AWS_SECRET_ACCESS_KEY
endpoint = $s3
region = us-east-1
sse_customer_algorithm = AES256
sse_customer_key = $key
CONF
  rc() { env -u AWS_CA_BUNDLE "$rclone" --config "$work/rclone.conf" --ca-cert "$cert" "$@"; }
  rc copyto "$work/large" mk:sealed/rclone
  rc cat mk:sealed/rclone | cmp - "$work/large"
  rc cat mk:sealed/mine-small | cmp - "$work/small"
fi

# The plaintext and the customer's key must not appear in the data directory, a backup or the log.
"$minikv" --endpoint "$rest" --ca-cert "$cert" --access-key "$AWS_ACCESS_KEY_ID" --secret-key "$AWS_SECRET_ACCESS_KEY" backup "$work/backup"
found=$(grep -rlaF -e "${known:4:20}" -e "$key" "$data" "$work/backup" "$(dirname "$cert")"/*.log || :)
[ -z "$found" ] || { echo "plain text in: $found"; exit 1; }
