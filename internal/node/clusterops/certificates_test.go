package clusterops

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

// The status reports certificates that have expired, and those that expire soon with their
// remaining time.
func TestExpiringCertificatesAreReported(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	n := ops.StatusNode{Node: "n3", Certificates: []ops.StatusCertificate{
		{File: "later.crt", NotAfter: now.Add(time.Hour)}, {File: "soon.crt", NotAfter: now.Add(217 * time.Hour), Soon: true},
		{File: "over.crt", NotAfter: now.Add(-time.Hour), Soon: true},
	}}
	r := new(report)
	judgeCertificates(&n, now, r)
	a := new(ops.StatusAnswer)
	r.conclude(a)
	reasons := a.Reasons
	require.Len(t, reasons, 2)
	require.True(t, strings.HasPrefix(reasons[0], "the certificate soon.crt of n3 expires in 9 days"), reasons[0])
	require.True(t, strings.HasPrefix(reasons[1], "the certificate over.crt of n3 has expired"), reasons[1])
}
