// Package s3 implements the wire format of the S3 protocol: errors, request targets, routing,
// headers, conditions, ranges, checksums and XML. It has no server, storage or state, and uses
// net/http only for header types, constants and date parsing. The handlers are in
// gateway/api/s3api.
//
// Start with [ParseTarget], which splits a request URI into a [Target], and [Route], which finds
// the request's [Operation] in the table in optable.go. The Parse functions read the headers, query
// and body of an operation, and the Append functions write its response. [Error] is an S3 error
// response.
//
// Invariants:
//
//	W1  A function that refuses its input returns an *Error with an S3 code and status. See ErrorOf.
//	W2  No client value is written to a header with CR, LF or another control character in it.
//	W3  Parsing takes time and memory linear in its input. The input is bounded by the limit
//	    of the header section, the URI or the body.
//	W4  Writers append to a slice, and do not allocate if the slice has enough capacity.
//	W5  A write condition, subresource or S3 header that requests an unsupported feature causes
//	    an error. It is never ignored.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/
package s3
