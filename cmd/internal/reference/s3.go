package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/identity"
	"minikv/gateway/s3"
)

var s3Statuses = map[s3.State]string{
	s3.Supported:  "Supported",
	s3.Document:   "Supported",
	s3.NoneAnswer: "Not configurable",
	s3.Unchanged:  "Default only",
}

// versioned lists the operations that need another IAM action when the request has a versionId.
var versioned = strings.Fields(`DeleteObject DeleteObjects DeleteObjectTagging GetObject GetObjectAcl
	GetObjectAttributes GetObjectTagging HeadObject PutObjectAcl PutObjectTagging`)

// s3Notes has the most important limit, extension or difference from AWS of an operation.
var s3Notes = map[string]string{
	"CompleteMultipartUpload": "Supports `If-Match` and `If-None-Match`. A repeated request gets the first response for 7 days.",
	"CopyObject": "Also needs `s3:GetObject` on the source. Copies no data unless the encryption changes, and keeps " +
		"the ETag of a multipart object.",
	"CreateBucket":          "New buckets have no ownership controls and no public access block.",
	"DeleteObject":          "Supports `If-Match`, `x-amz-if-match-size` and `x-amz-if-match-last-modified-time`.",
	"DeleteObjects":         "Each key is authorized separately.",
	"GetBucketPolicy":       "The root user of the bucket's account is always allowed.",
	"DeleteBucketPolicy":    "The root user of the bucket's account is always allowed.",
	"PutBucketPolicy":       "The root user of the bucket's account is always allowed. Conditions on bucket tags return 501.",
	"GetBucketPolicyStatus": "Also reports a bucket that has no policy but a public ACL.",
	"GetObject":             "Supports ranges, `partNumber` and conditional reads, including `If-Range`.",
	"ListObjects":           "Strongly consistent.",
	"ListObjectsV2":         "Strongly consistent.",
	"PostObject":            "Browser form upload with a signed POST policy.",
	"PutBucketAbac":         "Accepts only `Disabled`.",
	"PutBucketAcl":          "The canned ACL `aws-exec-read` returns 501.",
	"PutObjectAcl":          "The canned ACL `aws-exec-read` returns 501.",
	"PutBucketLogging":      "Server access logs. `TargetGrants` returns 501.",
	"PutBucketReplication":  "The destination must be a [remote](../guides/replication.md#rules) of the bucket.",
	"PutBucketVersioning":   "`MfaDelete` returns 501.",
	"PutBucketWebsite":      "Websites are served under the setting `website-domain`.",
	"PutObjectRetention":    "`GOVERNANCE` and `COMPLIANCE` modes. Event holds return 501.",
	"RenameObject":          "Works in every bucket without versioning; on AWS, only in directory buckets.",
	"UploadPart":            "Up to 5 GiB. Accepts a body of unknown length.",
	"UploadPartCopy":        "Also needs `s3:GetObject` on the source.",
	"PutObject": "Up to 5 GiB. Supports conditional writes (`If-Match`, `If-None-Match`) and a body of unknown length. " +
		"The storage classes `GLACIER` and `DEEP_ARCHIVE` return 501.",

	"PutBucketAccelerateConfiguration":   "Stored, but has no effect.",
	"PutBucketNotificationConfiguration": "Sends events to webhooks, SQS, NATS, Kafka and AMQP ([guide](../guides/notifications.md)). `EventBridgeConfiguration` returns 501.",
	"PutBucketRequestPayment":            "Other accounts must send `x-amz-request-payer`. Nothing is billed.",
	"PutBucketLifecycleConfiguration": "A transition changes only the name of the storage class. Transitions to `GLACIER` and " +
		"`DEEP_ARCHIVE` return 501.",
}

func s3Page(p *page) {
	p.heading(1, "S3 operations")
	p.text("This page lists every operation of the S3 API, and the " + link("IAM and STS actions", "IAM and STS actions") +
		" that the S3 port (9000) serves. The IAM action is the permission that a policy must allow. A " +
		"request that also sets tags, an ACL or an object lock needs the actions for those, as on AWS.")
	p.table("Status", "Meaning")
	p.row(s3Statuses[s3.Supported], "The operation is implemented. The notes give its main limits and differences from AWS.")
	p.row(s3Statuses[s3.NoneAnswer], "The feature cannot be enabled. The operation responds as AWS does when it was never configured.")
	p.row(s3Statuses[s3.Unchanged], "Accepted only with the default value; otherwise 501 `NotImplemented`.")

	p.heading(2, "Operations")
	p.table("Operation", "Status", "IAM action", "Notes")
	operations := slices.SortedFunc(slices.Values(s3.Operations()), func(a, b s3.Operation) int { return strings.Compare(a.Name, b.Name) })
	unused := maps.Clone(s3Notes)
	var missing []string
	for _, op := range operations {
		delete(unused, op.Name)
		if op.State == s3.NotImplemented {
			missing = append(missing, op.Name)
			continue
		}
		action := code(string(op.Action))
		if slices.Contains(versioned, op.Name) {
			action += "; for a version, " + code(string(op.Action.OnVersion()))
		}
		p.row(op.Name, s3Statuses[op.State], action, s3Note(&op))
	}
	for name := range unused {
		p.failf("s3Notes names %s, which is not an operation", name)
	}
	p.text("There are no directory buckets, so ListDirectoryBuckets is answered like ListBuckets.")
	p.heading(2, "Operations that return 501")
	p.text(strings.Join(missing, ", ") + ".")

	p.heading(2, "IAM and STS actions")
	p.text("The S3 port also serves these actions in AWS's query protocol, for `aws iam`, `aws sts`, the " +
		"SDKs and Terraform. Other actions return `InvalidAction`. A policy names an action with its " +
		"service, as in `iam:CreateUser`. The [admin API](admin-api.md) describes them, and serves them in JSON.")
	for _, service := range []string{identity.STS, identity.IAM} {
		p.heading(3, strings.ToUpper(service))
		p.text(strings.Join(identity.Names(service), ", ") + ".")
	}
}

func s3Note(op *s3.Operation) string {
	if op.State != s3.NoneAnswer {
		return s3Notes[op.Name]
	}
	body, err := op.None()
	if e, ok := errors.AsType[*s3.Error](err); ok {
		return fmt.Sprintf("Returns %d `%s`.", e.Status, e.Code)
	}
	if len(body) == 0 {
		return "Succeeds without effect."
	}
	return "Returns the default or an empty list."
}
