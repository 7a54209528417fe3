package setup

import (
	"encoding/json"
	"slices"
)

type statement struct {
	Effect    string
	Principal string
	Action    []string
	Resource  string
}

// AnonymousPolicy returns a bucket policy that allows anonymous access. word is "download",
// "upload" or "public" (both), as for `mc anonymous set`.
func AnonymousPolicy(bucket, word string) string {
	var onBucket, onObjects []string
	if word != "upload" {
		onBucket, onObjects = append(onBucket, "s3:ListBucket"), append(onObjects, "s3:GetObject")
	}
	if word != "download" {
		onBucket = append(onBucket, "s3:ListBucketMultipartUploads")
		onObjects = append(onObjects, "s3:AbortMultipartUpload", "s3:DeleteObject", "s3:ListMultipartUploadParts", "s3:PutObject")
	}
	onBucket = slices.Insert(onBucket, 0, "s3:GetBucketLocation")
	text, err := json.Marshal(struct {
		Version   string
		Statement []statement
	}{"2012-10-17", []statement{
		{"Allow", "*", onBucket, "arn:aws:s3:::" + bucket},
		{"Allow", "*", onObjects, "arn:aws:s3:::" + bucket + "/*"},
	}})
	if err != nil {
		panic(err) // marshaling only strings cannot fail
	}
	return string(text)
}
