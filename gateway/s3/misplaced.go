package s3

import (
	"net/http"
	"strings"
)

// listingParams are those of object listings that ListBuckets does not have.
var listingParams = map[string]bool{
	"list-type": true, "delimiter": true, "encoding-type": true, "max-keys": true, "marker": true, "start-after": true, "fetch-owner": true,
}

// levels are those of all operations, by name.
var levels = func() map[string]Level {
	m := make(map[string]Level, len(operations))
	for i := range operations {
		m[operations[i].Name] = operations[i].Level
	}
	return m
}()

const misplacedHelp = " If the host name begins with the bucket name, set domain on the server, or use path-style addressing in the client."

// MisplacedPrefix is Misplaced for a ListBuckets whose prefix no bucket name can have. That is a
// valid request, but also what a listing of objects looks like if its bucket is in the host name.
// The caller answers with the error only if the host name begins with an existing bucket.
func MisplacedPrefix(method string, level Level, q Query) *Error {
	if method != http.MethodGet || level != LevelService || strings.Trim(q.Get("prefix"), bucketLetters) == "" ||
		q.Get("x-id") == "ListBuckets" || q.Has("max-buckets") || q.Has("bucket-region") {
		return nil
	}
	return NewError(CodeInvalidRequest, "The path names no bucket."+misplacedHelp)
}

// Misplaced says that a request cannot be about what its path names in path style: SDKs put the
// bucket into the host name unless they are told otherwise. The error is the answer where the host
// does not help either; nil when the path may be right.
func Misplaced(method string, level Level, q Query, h http.Header) *Error {
	id := q.Get("x-id")
	if l, known := levels[id]; known {
		if l == level {
			return nil
		}
		return Errorf(CodeInvalidRequest, "The path does not fit the operation %s.%s", id, misplacedHelp)
	}
	if level != LevelService {
		if level == LevelBucket && method == http.MethodPut && bucketParam(q) == "" && hasObjectHeaders(h) {
			return NewError(CodeInvalidRequest, "The path names a bucket and no key, but the headers are those of an object."+misplacedHelp)
		}
		return nil
	}
	e := methodNotAllowed(method, level, "")
	if method == http.MethodGet {
		switch found := bucketParam(q); {
		case found == "":
			return nil
		case !subresources[found]:
			e = NewError(CodeInvalidRequest, "")
		}
	}
	e.Message = "The path names no bucket." + misplacedHelp
	return e
}

// hasObjectHeaders says whether headers are there that CreateBucket does not have, though SDKs send
// one of them with every object.
func hasObjectHeaders(h http.Header) bool {
	for name := range h {
		switch low := strings.ToLower(name); {
		case low == headerCopySource, low == HeaderTrailer, low == HeaderSDKChecksumAlgorithm,
			strings.HasPrefix(low, checksumPrefix), strings.HasPrefix(low, "x-amz-meta-"):
			return true
		}
	}
	return false
}

// bucketParam is a parameter that is only given for a bucket, "" for none.
func bucketParam(q Query) string {
	for _, p := range q {
		if subresources[p.Name] || listingParams[p.Name] {
			return p.Name
		}
	}
	return ""
}

// bucketLetters are all that names of buckets have.
const bucketLetters = "abcdefghijklmnopqrstuvwxyz0123456789.-"
