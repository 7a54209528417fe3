package s3

import "strconv"

// BucketEntry is one bucket of ListBuckets.
type BucketEntry struct {
	Name      string
	CreatedMS int64
	Region    string
}

// BucketsResult is one page of the result of ListBuckets.
type BucketsResult struct {
	Params             *BucketsParams
	OwnerID, OwnerName string
	Buckets            []BucketEntry
	Next               string // the last bucket of a truncated page; empty on the last page
}

// AppendBuckets appends the response body of ListBuckets.
func AppendBuckets(dst []byte, r *BucketsResult) []byte {
	dst = AppendRoot(dst, "ListAllMyBucketsResult")
	dst = appendOwner(dst, "Owner", r.OwnerID, r.OwnerName)
	dst = append(dst, "<Buckets>"...)
	for _, b := range r.Buckets {
		dst = append(dst, "<Bucket>"...)
		dst = AppendElement(dst, "Name", b.Name)
		dst = append(dst, "<CreationDate>"...)
		dst = AppendTime(dst, b.CreatedMS)
		dst = append(dst, "</CreationDate>"...)
		if b.Region != "" {
			dst = AppendElement(dst, "BucketRegion", b.Region)
		}
		dst = append(dst, "</Bucket>"...)
	}
	dst = append(dst, "</Buckets>"...)
	if r.Params.Prefix != "" {
		dst = AppendElement(dst, "Prefix", r.Params.Prefix)
	}
	if r.Next != "" {
		dst = append(dst, "<ContinuationToken>"...)
		dst = appendToken(dst, r.Next, false)
		dst = append(dst, "</ContinuationToken>"...)
	}
	return append(dst, "</ListAllMyBucketsResult>"...)
}

// AppendLocation appends the response body of GetBucketLocation. It writes us-east-1 as an empty
// element.
func AppendLocation(dst []byte, region string) []byte {
	if region == "us-east-1" {
		region = ""
	}
	dst = AppendRoot(dst, "LocationConstraint")
	dst = appendText(dst, region)
	return append(dst, "</LocationConstraint>"...)
}

// AppendPolicyStatus appends the response body of GetBucketPolicyStatus.
func AppendPolicyStatus(dst []byte, public bool) []byte {
	dst = AppendRoot(dst, "PolicyStatus")
	dst = append(dst, "<IsPublic>"...)
	dst = strconv.AppendBool(dst, public)
	return append(dst, "</IsPublic></PolicyStatus>"...)
}
