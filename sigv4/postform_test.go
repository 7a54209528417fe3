package sigv4

import (
	"encoding/base64"
	"maps"
	"strings"
	"testing"
	"time"
)

// examplePolicy is the policy in "Example: Browser-based upload using HTTP POST", Amazon S3 API
// Reference. Its lines end in CRLF.
var examplePolicy = base64.StdEncoding.EncodeToString([]byte(strings.ReplaceAll(`{ "expiration": "2015-12-30T12:00:00.000Z",
  "conditions": [
    {"bucket": "sigv4examplebucket"},
    ["starts-with", "$key", "user/user1/"],
    {"acl": "public-read"},
    {"success_action_redirect": "http://sigv4examplebucket.s3.amazonaws.com/successful_upload.html"},
    ["starts-with", "$Content-Type", "image/"],
    {"x-amz-meta-uuid": "14365123651274"},
    {"x-amz-server-side-encryption": "AES256"},
    ["starts-with", "$x-amz-meta-tag", ""],

    {"x-amz-credential": "AKIAIOSFODNN7EXAMPLE/20151229/us-east-1/s3/aws4_request"},
    {"x-amz-algorithm": "AWS4-HMAC-SHA256"},
    {"x-amz-date": "20151229T000000Z" }
  ]
}`, "\n", "\r\n")))

func formV4() map[string]string {
	return map[string]string{
		"key": "user/user1/a", "policy": examplePolicy,
		"x-amz-algorithm": algorithm, "x-amz-date": "20151229T000000Z",
		"x-amz-credential": "AKIAIOSFODNN7EXAMPLE/20151229/us-east-1/s3/aws4_request",
		"x-amz-signature":  "8afdbf4008c03f22c2cd3cdb72e4afbb1f6a588f3255ac628749a66d7f09699e",
	}
}

func formV2() map[string]string {
	return map[string]string{"policy": examplePolicy, "awsaccesskeyid": exampleKey, "signature": "QyigO3Da7gYxPW1IXllc6C7gI74="}
}

func verifyForm(t *testing.T, v *Verifier, form map[string]string) (*Result, error) {
	r := request(t, "POST", "/b", header("Content-Type", "multipart/form-data; boundary=x"))
	r.Form = form
	return v.Verify(r, ServiceS3)
}

func TestPostForm(t *testing.T) {
	for name, form := range map[string]map[string]string{"version 4": formV4(), "version 2": formV2()} {
		res, err := verifyForm(t, verifierAt(time.Now()), form)
		if err != nil || res.Type != AuthPostForm || res.AccessKey != exampleKey {
			t.Errorf("%s: %+v, %v", name, res, err)
		}
	}
	for _, form := range []map[string]string{nil, {"key": "k", "x-amz-meta-a": "b"}} {
		res, err := verifyForm(t, exampleVerifier(), form)
		if err != nil || res.Type != AuthPostForm || res.AccessKey != "" {
			t.Errorf("a form without credentials is anonymous: %+v, %v", res, err)
		}
	}
}

func TestAttacksOnPostForm(t *testing.T) {
	for _, a := range []struct {
		name  string
		form  map[string]string
		field string
		value string // if empty, the field is removed
		code  string
	}{
		{"policy", formV4(), "policy", "e30=", CodeSignatureDoesNotMatch},
		{"signature", formV4(), "x-amz-signature", "9" + formV4()["x-amz-signature"][1:], CodeSignatureDoesNotMatch},
		{"longer signature", formV4(), "x-amz-signature", formV4()["x-amz-signature"] + "0", CodeSignatureDoesNotMatch},
		{"unknown key", formV4(), "x-amz-credential", "NOBODY/20151229/us-east-1/s3/aws4_request", CodeInvalidAccessKeyID},
		{"other secret's key", formV4(), "x-amz-credential", "OTHER/20151229/us-east-1/s3/aws4_request", CodeSignatureDoesNotMatch},
		{"region", formV4(), "x-amz-credential", exampleKey + "/20151229/eu-west-1/s3/aws4_request", CodeInvalidArgument},
		{"service", formV4(), "x-amz-credential", exampleKey + "/20151229/us-east-1/sts/aws4_request", CodeInvalidArgument},
		{"other day", formV4(), "x-amz-date", "20151230T000000Z", CodeInvalidArgument},
		{"no date", formV4(), "x-amz-date", "today", CodeInvalidArgument},
		{"credential", formV4(), "x-amz-credential", exampleKey, CodeInvalidArgument},
		{"algorithm", formV4(), "x-amz-algorithm", "AWS4-HMAC-SHA1", CodeInvalidArgument},
		{"without signature", formV4(), "x-amz-signature", "", CodeInvalidArgument},
		{"without policy", formV4(), "policy", "", CodeInvalidArgument},
		{"a policy alone", map[string]string{"policy": examplePolicy}, "key", "k", CodeInvalidArgument},
		{"token", formV4(), "x-amz-security-token", "t", CodeInvalidToken},
		{"both versions", formV4(), "awsaccesskeyid", exampleKey, CodeInvalidArgument},
		{"version 2: policy", formV2(), "policy", "e30=", CodeSignatureDoesNotMatch},
		{"version 2: signature", formV2(), "signature", "RyigO3Da7gYxPW1IXllc6C7gI74=", CodeSignatureDoesNotMatch},
		{"version 2: unknown key", formV2(), "awsaccesskeyid", "NOBODY", CodeInvalidAccessKeyID},
		{"version 2: without key", formV2(), "awsaccesskeyid", "", CodeInvalidArgument},
	} {
		t.Run(a.name, func(t *testing.T) {
			form := maps.Clone(a.form)
			form[a.field] = a.value
			if a.value == "" {
				delete(form, a.field)
			}
			_, err := verifyForm(t, exampleVerifier(), form)
			status := 400
			if a.code == CodeSignatureDoesNotMatch || a.code == CodeInvalidAccessKeyID {
				status = 403
			}
			wantCode(t, err, a.code, status)
		})
	}
	_, err := verifyForm(t, NewVerifier(Options{Keys: mapKeys{exampleKey: exampleSecret}}), formV2())
	wantCode(t, err, CodeInvalidRequest, 400) // this verifier does not have Signature Version 2 enabled
}
