//go:build e2e && long

package miniofolder

import (
	"net/http"
	"net/url"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
)

// filled is a stopped deployment with every feature.
type filled struct {
	folder
	want    answers
	earlier folder // the drives in the middle of the workload
}

// fill writes in two phases. A second pool is added between them.
func fill(t *testing.T, release string, l layout) filled {
	f := filled{folder: newFolder(t, release, l), earlier: newFolder(t, release, l)}
	first := f.folder
	first.pools = l.pools[:1]
	c, stop := first.startMinIO(t)
	fillSettings(c)
	c.put("deleted", "")
	c.put("deleted/key", "deleted")
	w := newWorkload(c, 12)
	w.run(c, *steps/2)
	stop()
	run(t, "cp", "-a", f.dir+"/.", f.earlier.dir)

	c, stop = f.startMinIO(t)
	w.run(c, *steps/2)
	fillFormats(c, release)
	for _, bucket := range append([]string{"locked", "null-between"}, randomBuckets...) {
		c.pad(bucket)
	}
	// This comes last, because a MinIO that has just started can create a deleted bucket again.
	c.must("DELETE", "deleted/key", nil)
	c.must("DELETE", "deleted", nil)
	f.want = c.record()
	stop()
	return f
}

// TestMinikvAnswersAsMinIODid compares every key and version, for each release and layout.
func TestMinikvAnswersAsMinIODid(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		for _, l := range layouts {
			t.Run(l.name, func(t *testing.T) {
				f := fill(t, release, l)
				files := f.fingerprint(t)
				t.Run("reader", f.testReader)
				t.Run("command", f.testCommand)
				t.Run("image", f.testImage)
				if l.drives > 1 {
					t.Run("tolerable damage", f.testTolerableDamage)
				}
				t.Run("too much damage", f.testTooMuchDamage)
				assertSame(t, files, f.fingerprint(t))
			})
		}
	})
}

func (f filled) testReader(t *testing.T) {
	assertSame(t, f.want.keys, f.read(t))
	d := f.open(t)
	require.Equal(t, f.setSize/2, d.Parity())
	uploads, err := d.IncompleteUploads()
	require.NoError(t, err)
	require.Equal(t, 1, uploads)
	sections, err := d.CustomizedSections()
	require.NoError(t, err)
	require.Empty(t, sections)
	if len(f.pools) > 1 {
		for _, pool := range [][]string{f.paths()[:8], f.paths()[8:]} {
			_, err := miniofolder.Open(pool, miniofolder.Secrets{})
			require.ErrorContains(t, err, "has 2 pools")
		}
	}
}

func (f filled) testCommand(t *testing.T) {
	n := startMinikv(t)
	require.Contains(t, f.importInto(t, n, "--dry-run").Out, "the copy needs")
	require.Empty(t, rootClient(t, n).buckets())
	for range 2 { // The second run must find nothing to do.
		require.Contains(t, requireCode(t, 0, f.importInto(t, n, "--users")), "1 incomplete")
	}
	f.want.requireFrom(t, n)
	requireCompositeChecksum(rootClient(t, n))
	requireSettingsApply(rootClient(t, n))
}

func (f filled) testImage(t *testing.T) {
	n, release := f.clone(t).startHeldImage(t)
	f.want.requireFrom(t, n)
	require.Len(t, awaitCopies(t, n, ops.FolderNoSpace), len(rootClient(t, n).buckets())-1, "all but the empty bucket wait")
	requireCompositeChecksum(rootClient(t, n))
	release()
	for range 3 {
		if len(copies(t, n)) > 0 {
			f.want.requireFrom(t, n)
		}
	}
	awaitCopies(t, n)
	f.want.requireFrom(t, n)
	requireCompositeChecksum(rootClient(t, n))
	requireSettingsApply(rootClient(t, n))
}

// TestMoveIsFinalAndLeavesTheWayBack checks the store in .minikv: MinIO still starts beside it, no
// restart imports anything again, and it works without MinIO's files.
func TestMoveIsFinalAndLeavesTheWayBack(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		for _, l := range []layout{oneDrive, twoPlusTwo} {
			t.Run(l.name, func(t *testing.T) { testMoveIsFinal(t, newFolder(t, release, l)) })
		}
	})
}

func testMoveIsFinal(t *testing.T, f folder) {
	minio, stop := f.startMinIO(t)
	fillIdentities(minio)
	minio.put("obsolete", "")
	minio.put("photos/reduced", "data", "X-Amz-Storage-Class: REDUCED_REDUNDANCY")
	newWorkload(minio, 4).run(minio, 50)
	original := minio.record()
	stop()
	files := f.fingerprint(t)

	n := f.startImage(t)
	c := rootClient(t, n)
	awaitCopies(t, n)
	original.requireFrom(t, n)
	require.NoFileExists(t, f.paths()[0]+"/.minikv/ring.key")
	c.as("carl").must("DELETE", "photos/a", nil)
	c.must("DELETE", "obsolete", nil)
	c.admin("DELETE", "remove-user", url.Values{"accessKey": {"carl"}}, nil, nil)
	c.put("photos/new", "new", sseS3)
	changed, rights := c.record(), c.rights()
	require.Equal(t, http.StatusForbidden, rights["carl GET photos/secret"])
	n.Kill()
	requireUnchanged := func() {
		n.Run()
		changed.requireFrom(t, n)
		assertSame(t, rights, c.rights())
		require.Empty(t, copies(t, n))
		require.NoError(t, n.Stop())
	}
	requireUnchanged()
	assertSame(t, files, f.fingerprint(t))

	minio, stop = f.startMinIO(t)
	assertSame(t, original.keys, minio.record().keys)
	stop()
	requireUnchanged()

	for path := range files {
		require.NoError(t, os.RemoveAll(path))
	}
	require.Empty(t, f.fingerprint(t))
	requireUnchanged()
}

// TestMadeUpETagsAreNoDamage uses MinIO's flag --no-compat, with which it does not hash the data.
func TestMadeUpETagsAreNoDamage(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		f := newFolder(t, release, oneDrive)
		minio, stop := f.startMinIO(t, "--no-compat")
		minio.omitsMD5 = true
		fillFormats(minio, release)
		want := minio.record()
		stop()
		assertSame(t, want.keys, f.read(t))
		n := startMinikv(t)
		requireCode(t, 0, f.importInto(t, n))
		want.requireFrom(t, n)
	})
}
