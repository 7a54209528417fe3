package object

import "strings"

// Scheme begins an S3 URI, as in s3://BUCKET/KEY.
const Scheme = "s3://"

// CutScheme returns s without a leading Scheme in any letter case, and reports whether it had one.
func CutScheme(s string) (path string, found bool) {
	if len(s) >= len(Scheme) && strings.EqualFold(s[:len(Scheme)], Scheme) {
		return s[len(Scheme):], true
	}
	return s, false
}

// SplitPath splits BUCKET/KEY or s3://BUCKET/KEY, and validates neither part. As in the AWS CLI,
// the key is literal: it is not percent-decoded or cleaned.
func SplitPath(s string) (bucket, key string) {
	path, _ := CutScheme(s)
	bucket, key, _ = strings.Cut(path, "/")
	return bucket, key
}

// ResourceARN returns the ARN of BUCKET, BUCKET/KEY or their S3 URIs. An ARN is returned as it is.
func ResourceARN(s string) string {
	if strings.HasPrefix(s, "arn:") {
		return s
	}
	path, isURI := CutScheme(s)
	if bucket, key := SplitPath(s); isURI && key == "" {
		path = bucket
	}
	return "arn:aws:s3:::" + path
}
