//go:build e2e && long

package miniofolder

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

func TestImageKeepsNotificationRules(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		events := make(chan string, 100)
		hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "photos") {
				events <- string(body)
			}
		}))
		t.Cleanup(hook.Close)
		f := newFolder(t, release, oneDrive)
		f.variables = []string{"MINIO_NOTIFY_WEBHOOK_ENABLE=on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT=" + hook.URL}
		minio, stop := f.startMinIO(t)
		minio.put("photos", "")
		minio.versioning("photos", "Enabled")
		id := minio.put("photos/old.jpg", "old").versionID()
		minio.mc("event", "add", "m/photos", "arn:minio:sqs::_:webhook", "--suffix", ".jpg")
		stop()

		withoutTarget := f.clone(t)
		withoutTarget.variables = nil
		require.Equal(t, []string{"notification"}, awaitCopies(t, withoutTarget.startImage(t), ops.FolderHeld)["photos"].Losses)

		image := f.startImage(t)
		awaitCopies(t, image)
		rootClient(t, image).must("DELETE", "photos/old.jpg?versionId="+id, nil)
		select {
		case first := <-events: // An event for the copy would have come before it.
			require.Contains(t, first, "s3:ObjectRemoved:Delete")
			require.Contains(t, first, id)
		case <-time.After(patience):
			t.Fatal("no event has arrived")
		}
	})
}
