package s3

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// A body with a repeated element, or without a required one, is refused. The order of elements must
// not decide how long an object is locked.
func TestLockAndVersioningRefuseRepeatedOrMissingElements(t *testing.T) {
	retention, hold := func(b []byte) error { _, err := ParseRetention(b); return err }, func(b []byte) error { _, err := ParseLegalHold(b); return err }
	bucket, versions := func(b []byte) error { _, err := ParseBucketLock(b); return err }, func(b []byte) error { _, err := ParseVersioning(b); return err }
	const until, rule = "<RetainUntilDate>2031-01-01T00:00:00Z</RetainUntilDate>", "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
	for _, x := range []struct {
		root, text string
		parse      func([]byte) error
		fine       bool
	}{
		{"Retention", "<Mode>GOVERNANCE</Mode>" + until, retention, true},
		{"Retention", "", retention, true},
		{"Retention", "<Mode>GOVERNANCE</Mode><Mode>COMPLIANCE</Mode>" + until, retention, false},
		{"Retention", "<Mode>GOVERNANCE</Mode>" + until + until, retention, false},
		{"LegalHold", "<Status>ON</Status>", hold, true},
		{"LegalHold", "<Status>ON</Status><Status>OFF</Status>", hold, false},
		{"LegalHold", "", hold, false},
		{"ObjectLockConfiguration", "<ObjectLockEnabled>Enabled</ObjectLockEnabled>" + rule, bucket, true},
		{"ObjectLockConfiguration", "<ObjectLockEnabled>Enabled</ObjectLockEnabled>" + rule + rule, bucket, false},
		{"ObjectLockConfiguration", "<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule/>", bucket, false},
		{"VersioningConfiguration", "<Status>Enabled</Status>", versions, true},
		{"VersioningConfiguration", "<Status>Enabled</Status><Status>Suspended</Status>", versions, false},
	} {
		err := x.parse(fmt.Appendf(nil, "<%s>%s</%[1]s>", x.root, x.text))
		require.Equal(t, x.fine, err == nil, "%s %s: %v", x.root, x.text, err)
	}
}
