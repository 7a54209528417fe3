//go:build !e2e

package iam

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestKMSAPIRespondsInJSON checks that a request for the unsupported AWS KMS API gets its error in
// JSON, which KMS clients can parse.
func TestKMSAPIRespondsInJSON(t *testing.T) {
	p := inproc.Start(t)
	res, body := p.Visit(http.MethodPost, p.URL+"/", "X-Amz-Target", "TrentService.CreateKey", "Content-Type", "application/x-amz-json-1.1")
	require.Equal(t, http.StatusBadRequest, res.StatusCode)
	var e map[string]string
	require.NoError(t, json.Unmarshal([]byte(body), &e), body)
	require.Equal(t, "UnsupportedOperationException", e["__type"])
	require.Contains(t, e["message"], "minikv kms add")
}
