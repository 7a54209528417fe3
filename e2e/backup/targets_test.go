//go:build e2e

package backup

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

// Google Cloud Storage answers in this way.
func TestTargetThatAnswersAListOfVersionsWithAnotherDocument(t *testing.T) {
	t.Parallel()
	r, p := behindProxy(t)
	p.intercept.Store(new(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if !r.URL.Query().Has("versions") {
			forward.ServeHTTP(w, r)
			return
		}
		_, _ = io.WriteString(w, "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>")
	}))
	n := r.newStore()
	putMany(t, n, "data", 1, 100_000)
	backUp(t, n)
	require.Equal(t, objectsIn(t, n, "data"), objectsIn(t, r.serve(r.restore()), "data"))
}
