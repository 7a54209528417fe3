package s3

import "net/url"

// HeaderExpiration is the response header that reports when a lifecycle rule expires an object.
const HeaderExpiration = "x-amz-expiration"

// Expiration formats the value of HeaderExpiration from a time in Unix milliseconds and a rule ID.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_GetObject.html
func Expiration(ms int64, rule string) string {
	return `expiry-date="` + FormatHTTPTime(ms) + `", rule-id="` + url.PathEscape(rule) + `"`
}
