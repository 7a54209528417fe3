package sigv4

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"net/http"
	"net/url"
	"testing"
	"time"
)

const exampleExpires = "1369357200" // one hour after exampleTime

// signV2 returns the Signature Version 2 query parameters that sign a request without headers.
func signV2(method, resource string) string {
	m := hmac.New(sha1.New, []byte(exampleSecret))
	m.Write([]byte(method + "\n\n\n" + exampleExpires + "\n" + resource))
	return "AWSAccessKeyId=" + exampleKey + "&Expires=" + exampleExpires +
		"&Signature=" + url.QueryEscape(base64.StdEncoding.EncodeToString(m.Sum(nil)))
}

// The test uses the example in "Query string request authentication alternative", Amazon S3 API
// Reference, with its access key and host.
func TestGoldenPresignedV2(t *testing.T) {
	r, err := ParseRequest("GET", "/photos/puppy.jpg?AWSAccessKeyId=AKIAIOSFODNN7EXAMPLE"+
		"&Signature=NpgCjnDzrM%2BWFzoENXmpNDUsSn8%3D&Expires=1175139620", "johnsmith.s3.amazonaws.com", http.Header{}, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.HostBucket = "johnsmith"
	res := mustVerify(t, verifierAt(time.Unix(1175139620, 0)), r)
	if res.Type != AuthPresignedV2 || res.AccessKey != exampleKey || res.Payload.Mode != PayloadUnsigned {
		t.Errorf("%+v", res)
	}
	_, err = verifierAt(time.Unix(1175139621, 0)).Verify(r, ServiceS3)
	if e := wantCode(t, err, CodeAccessDenied, 403); e.Message != "Request has expired" {
		t.Error(e)
	}
}

// For a request to a bucket without a key, clients sign different suffixes after the path, and all
// of them must verify.
func TestPresignedV2OfABucket(t *testing.T) {
	for _, signed := range []string{"/b", "/b/", "/b?list-type=2"} {
		mustVerify(t, exampleVerifier(), request(t, "GET", "/b?list-type=2&prefix=a&"+signV2("GET", signed), header()))
	}
	mustVerify(t, exampleVerifier(), request(t, "POST", "/b/k?uploads&"+signV2("POST", "/b/k?uploads?uploads"), header()))
	_, err := exampleVerifier().Verify(request(t, "GET", "/b/k?"+signV2("GET", "/b/k/"), header()), ServiceS3)
	wantCode(t, err, CodeSignatureDoesNotMatch, 403)
}

// botocore puts the session token into the query, but signs it as an x-amz-security-token header.
func TestPresignedV2WithAToken(t *testing.T) {
	target := "/b/k?x-amz-security-token=t&" + signV2("GET", "x-amz-security-token:t\n/b/k")
	r := request(t, "GET", target, header())
	if key, token := r.Named(); key != exampleKey || token != "t" {
		t.Error(key, token)
	}
	r.Key = &Key{AccessKey: exampleKey, Secret: exampleSecret, Token: "t"}
	mustVerify(t, exampleVerifier(), r)
	for _, more := range []string{"", "&x-amz-security-token=t", "&X-Amz-Security-Token=u"} {
		r := request(t, "GET", target+more, header())
		r.Key = &Key{AccessKey: exampleKey, Secret: exampleSecret, Token: "u"}
		_, err := exampleVerifier().Verify(r, ServiceS3)
		wantCode(t, err, CodeInvalidToken, 400)
	}
}

func TestAttacksOnPresignedV2(t *testing.T) {
	good := "/b/k?" + signV2("PUT", "/b/k")
	mustVerify(t, exampleVerifier(), request(t, "PUT", good, header()))
	for _, a := range []struct {
		name   string
		attack func(target string, h http.Header) string
		code   string
		status int
	}{
		{"signature", replaceTarget("Signature=", "Signature=0"), CodeSignatureDoesNotMatch, 403},
		{"path", replaceTarget("/k?", "/l?"), CodeSignatureDoesNotMatch, 403},
		{"longer life", replaceTarget("Expires=1", "Expires=2"), CodeSignatureDoesNotMatch, 403},
		{"other version", appendTarget("&versionId=null"), CodeSignatureDoesNotMatch, 403},
		{"header", addHeader("X-Amz-Copy-Source", "/b/secret"), CodeSignatureDoesNotMatch, 403},
		{"header in the query", appendTarget("&x-amz-copy-source=/b/secret"), CodeSignatureDoesNotMatch, 403},
		{"content type", addHeader("Content-Type", "text/html"), CodeSignatureDoesNotMatch, 403},
		{"content type in the query", appendTarget("&content-type=text/html"), CodeSignatureDoesNotMatch, 403},
		{"unknown key", replaceTarget(exampleKey, "NOBODY"), CodeInvalidAccessKeyID, 403},
		{"other secret's key", replaceTarget(exampleKey, "OTHER"), CodeSignatureDoesNotMatch, 403},
		{"no key", replaceTarget("AWSAccessKeyId=", "a="), CodeAccessDenied, 403},
		{"no expires", replaceTarget("Expires=", "a="), CodeAccessDenied, 403},
		{"expires twice", appendTarget("&Expires=" + exampleExpires), CodeAccessDenied, 403},
		{"expires no number", replaceTarget("Expires=1", "Expires=x"), CodeAccessDenied, 403},
		{"signature twice", appendTarget("&Signature=a"), CodeAccessDenied, 403},
		{"version 4 too", appendTarget("&X-Amz-Signature=a"), CodeInvalidArgument, 400},
		{"authorization too", addHeader("Authorization", "AWS a:b"), CodeInvalidArgument, 400},
		{"token", appendTarget("&x-amz-security-token=t"), CodeInvalidToken, 400},
		{"token header", addHeader("X-Amz-Security-Token", "t"), CodeInvalidToken, 400},
	} {
		t.Run(a.name, func(t *testing.T) {
			h := header()
			target := a.attack(good, h)
			_, err := exampleVerifier().Verify(request(t, "PUT", target, h), ServiceS3)
			wantCode(t, err, a.code, a.status)
		})
	}
	_, err := NewVerifier(Options{Keys: mapKeys{exampleKey: exampleSecret}}).Verify(request(t, "PUT", good, header()), ServiceS3)
	wantCode(t, err, CodeInvalidRequest, 400) // this verifier does not have Signature Version 2 enabled
}
