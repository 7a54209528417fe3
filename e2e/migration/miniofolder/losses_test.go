//go:build e2e && long

package miniofolder

import (
	"errors"
	"net/http"
	"os"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
)

func TestWrongKeyIsNeverASuccess(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		f := newFolder(t, release, oneDrive)
		minio, stop := f.startMinIO(t)
		fillIdentities(minio)
		minio.put("photos/sealed", "sealed", sseS3)
		want := minio.record()
		stop()

		n, wrong := startMinikv(t), f
		for _, wrong.kmsKey = range []string{"", wrongKMSKey} {
			out := requireCode(t, codeLosses, wrong.importInto(t, n))
			require.Contains(t, out, "sealed")
			require.Contains(t, out, kmsVariable)
			require.Contains(t, wrong.imageFails(t), kmsVariable)
		}
		// The mistakes must not stand in the way of the right key.
		requireCode(t, 0, f.importInto(t, n))
		want.requireFrom(t, n)
		image := f.startImage(t)
		awaitCopies(t, image)
		want.requireFrom(t, image)
	})
}

func TestTieredObjectIsALossAndRevivesNothing(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		tier, _ := newFolder(t, release, oneDrive).startMinIO(t)
		tier.put("cold", "")
		f := newFolder(t, release, twoPlusTwo)
		minio, stop := f.startMinIO(t)
		minio.put("photos", "")
		minio.versioning("photos", "Enabled")
		older := "photos/moved?versionId=" + minio.put("photos/moved", "older").versionID()
		minio.mc("ilm", "tier", "add", "minio", "m", "COLD", "--endpoint", tier.url, "--access-key", tier.key, "--secret-key", tier.secret, "--bucket", "cold")
		minio.put("photos?lifecycle", "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Tag><Key>tier</Key><Value>yes</Value></Tag></Filter>"+
			"<Transition><Date>2020-01-01T00:00:00Z</Date><StorageClass>COLD</StorageClass></Transition></Rule></LifecycleConfiguration>")
		var id string
		for _, path := range []string{"photos/moved", "photos/deleted"} {
			id = minio.must("PUT", path, content(1, 500_000), "X-Amz-Tagging: tier=yes").versionID()
			harness.Eventually(t, patience, "the transition", func() error {
				if minio.must("HEAD", path, nil).header.Get("X-Amz-Storage-Class") != "COLD" {
					return errors.New("not yet")
				}
				return nil
			})
		}
		minio.must("DELETE", "photos/deleted?versionId="+id, nil)
		minio.must("DELETE", "photos?lifecycle", nil)
		stop()

		n := startMinikv(t)
		out := requireCode(t, codeLosses, f.importInto(t, n))
		require.Contains(t, out, "moved")
		require.Contains(t, out, "COLD")
		require.Empty(t, rootClient(t, n).list("photos?versions"))
		requireCode(t, 0, f.importInto(t, n, "--accept-loss", miniofolder.LostTiered))

		image := f.startImage(t)
		require.Equal(t, []string{miniofolder.LostTiered}, awaitCopies(t, image, ops.FolderHeld)["photos"].Losses)
		require.Equal(t, http.StatusServiceUnavailable, rootClient(t, image).send("GET", "photos/moved", nil).status)
		require.Equal(t, "older", string(rootClient(t, image).must("GET", older, nil).body))
		requireCode(t, 0, image.CLI(t, "origin", "end", "photos", "--accept-loss", miniofolder.LostTiered))

		for _, c := range []client{rootClient(t, n), rootClient(t, image)} {
			require.Equal(t, http.StatusNotFound, c.send("GET", "photos/moved", nil).status)
			require.Equal(t, "older", string(c.must("GET", older, nil).body))
			require.Len(t, c.list("photos?versions"), 2)
		}
	})
}

// Users delete the bucket's directory once the store is healthy.
func TestStrayFilesAreALoss(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		f := newFolder(t, release, oneDrive)
		minio, stop := f.startMinIO(t)
		minio.put("photos", "")
		minio.must("PUT", "photos/bare", harness.Noise(1, 500_000))
		stop()
		require.NoError(t, os.Remove(f.paths()[0]+"/photos/bare/xl.meta"))
		require.NoError(t, os.WriteFile(f.paths()[0]+"/photos/notes.txt", []byte("by hand"), 0o600))

		n, image := startMinikv(t), f.startImage(t)
		require.Equal(t, []string{miniofolder.LostStrayFiles}, awaitCopies(t, image, ops.FolderHeld)["photos"].Losses)
		require.NotZero(t, image.CLI(t, "status").Code)
		for _, ran := range []harness.Ran{f.importInto(t, n), image.CLI(t, "origin", "copy", "photos")} {
			out := requireCode(t, codeLosses, ran)
			require.Contains(t, out, "photos/notes.txt")
			require.Contains(t, out, "photos/bare/")
			require.NotContains(t, out, "may be deleted")
		}
		requireCode(t, 0, f.importInto(t, n, "--accept-loss", miniofolder.LostStrayFiles))
		requireCode(t, 0, image.CLI(t, "origin", "end", "photos", "--accept-loss", miniofolder.LostStrayFiles))
		require.Empty(t, copies(t, image))
	})
}

func TestMinIOThatStillWritesIsNoticed(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		f, n := newFolder(t, release, oneDrive), startMinikv(t)
		minio, stop := f.startMinIO(t)
		minio.put("photos", "")
		minio.put("photos/a", "a")
		minio.pad("photos")
		var writer sync.WaitGroup
		writer.Go(func() { // ends when MinIO stops
			for err := error(nil); err == nil; {
				_, err = minio.try("PUT", "photos/busy", []byte("busy"))
			}
		})
		require.Contains(t, requireCode(t, codeLosses, f.importInto(t, n)), "changes")

		image, makeRoom := f.startHeldImage(t)
		require.Len(t, awaitCopies(t, image, ops.FolderChanged), 1)
		minio.put("photos/late", "late")
		stop()
		writer.Wait()
		makeRoom()
		require.Equal(t, "a", string(rootClient(t, image).must("GET", "photos/a", nil).body))
		require.NotZero(t, image.CLI(t, "status").Code)
		require.NotZero(t, image.CLI(t, "origin", "copy", "photos").Code)
		requireCode(t, 0, image.CLI(t, "origin", "copy", "photos", "--accept-loss", "changes"))
		awaitCopies(t, image)
		require.Equal(t, "late", string(rootClient(t, image).must("GET", "photos/late", nil).body))
	})
}

func TestSettingsThatMinikvLacksAreNamed(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		f := newFolder(t, release, oneDrive)
		minio, stop := f.startMinIO(t)
		minio.put("photos", "")
		minio.mc("version", "enable", "m/photos", "--excluded-prefixes", "tmp/")
		minio.mc("admin", "config", "set", "m", "scanner", "speed=slow")
		stop()
		sections, err := f.open(t).CustomizedSections()
		require.NoError(t, err)
		require.Equal(t, []string{"scanner"}, sections)
		out := requireCode(t, codeLosses, f.importInto(t, startMinikv(t)))
		require.Contains(t, out, "versioning-exclusions")
		require.Contains(t, out, "scanner")
	})
}
