//go:build !e2e

package s3

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

func TestConditionsOfAnUploadHoldAtCompletion(t *testing.T) {
	t.Parallel()
	x, owner := &inproc.Sender{T: t, Store: inproc.Start(t)}, inproc.Callers[0]
	x.Reset()
	first := x.BeginUpload(owner, "/bkt/new", "If-None-Match", "*")
	second := x.BeginUpload(owner, "/bkt/new", "If-None-Match", "*")
	x.URL = x.AnotherGateway()
	require.Equal(t, "200", x.CompleteUpload(owner, "/bkt/new", first))
	require.Equal(t, "412 PreconditionFailed", x.CompleteUpload(owner, "/bkt/new", second))
	x.Expect("412 PreconditionFailed", owner, "POST", "/bkt/new?uploads", "", "If-None-Match", "*")

	head, _ := x.Do(x.URL, owner, "HEAD", "/bkt/k", "")
	first = x.BeginUpload(owner, "/bkt/k", "If-Match", head.Header.Get("ETag"))
	second = x.BeginUpload(owner, "/bkt/k", "If-Match", head.Header.Get("ETag"))
	require.Equal(t, "200", x.CompleteUpload(owner, "/bkt/k", first))
	require.Equal(t, "412 PreconditionFailed", x.CompleteUpload(owner, "/bkt/k", second))
}

func TestPartsCanOnlyRepeatTheConditionsOfTheirUpload(t *testing.T) {
	t.Parallel()
	x, owner := &inproc.Sender{T: t, Store: inproc.Start(t)}, inproc.Callers[0]
	x.Reset()
	conditional := "/bkt/new?uploadId=" + x.BeginUpload(owner, "/bkt/new", "If-None-Match", "*")
	x.Expect("200", owner, "PUT", conditional+"&partNumber=1", "text", "If-None-Match", "*")
	x.Expect("501 NotImplemented", owner, "PUT", conditional+"&partNumber=1", "text", "If-Match", "*")
	x.Expect("204", owner, "DELETE", conditional, "", "If-None-Match", "*")

	plain := "/bkt/k?uploadId=" + x.Upload
	x.Expect("501 NotImplemented", owner, "PUT", plain+"&partNumber=1", "text", "If-None-Match", "*")
	x.Expect("501 NotImplemented", owner, "PUT", plain+"&partNumber=1", "", "If-None-Match", "*", "X-Amz-Copy-Source", "bkt/k")
	x.Expect("501 NotImplemented", owner, "DELETE", plain, "", "If-None-Match", "*")
}

func TestLockHeadersThatWouldHaveNoEffectAreRefused(t *testing.T) {
	t.Parallel()
	x, owner := &inproc.Sender{T: t, Store: inproc.Start(t)}, inproc.Callers[0]
	x.Reset()
	hold := []string{"X-Amz-Object-Lock-Legal-Hold", "ON"}
	x.Expect("501 NotImplemented", owner, "PUT", "/locked", "", hold...)
	x.Expect("200", owner, "PUT", "/locked", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	const parts = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>" +
		"<ETag>1cb251ec0d568de6a929b520c4aed8d1</ETag></Part></CompleteMultipartUpload>"
	for want, atCreation := range map[string][]string{"200": hold, "501 NotImplemented": nil} {
		upload := "/locked/k?uploadId=" + x.BeginUpload(owner, "/locked/k", atCreation...)
		x.Expect(want, owner, "PUT", upload+"&partNumber=1", "text", hold...)
		x.Expect(want, owner, "POST", upload, parts, hold...)
	}
}
