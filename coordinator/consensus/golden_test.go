package consensus

import (
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// golden returns a file from testdata that commit 1df4e69 wrote.
func golden(t testing.TB, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", "1df4e69", name))
	must(t, err)
	return b
}

// TestGoldenLog checks that a log of the first release can be read, and that its commands, of
// format levels 1 to 3, produce the same rows as in that release.
func TestGoldenLog(t *testing.T) {
	fs := vfs.NewMem()
	must(t, vfs.MkdirAll(fs, fs.PathJoin(testDir, logDir), 0o700))
	must(t, vfs.AtomicWriteFile(fs, fs.PathJoin(testDir, nodeName), golden(t, "NODE"), 0o600))
	must(t, vfs.AtomicWriteFile(fs, fs.PathJoin(testDir, logDir, walMetaName), golden(t, "log.META"), 0o600))
	z, err := gzip.NewReader(bytes.NewReader(golden(t, "log.wal.gz")))
	must(t, err)
	segment, err := io.ReadAll(z)
	must(t, err)
	must(t, vfs.AtomicWriteFile(fs, fs.PathJoin(testDir, logDir, "00000000000000000001-0000000000000000.wal"), segment, 0o600))
	o := testOptions(t, fs, testDir)
	o.SegmentBytes = segmentBytesMax
	n := openNode(t, o)
	awaitReady(t, n)
	const want = "1285117ab1780f3d54f965ee19de09283515179d1b7033727c5991f963b7dca4"
	if h := hash(t, n); hex.EncodeToString(h[:]) != want || n.Applied() < 50 {
		t.Fatalf("at entry %d, the state's hash is %x", n.Applied(), h)
	}
	createBucket(t, n, "goes-on")
}

// TestGoldenDocuments checks that the META documents of the first release are encoded to the same
// bytes again, and that a document with an unknown field is refused.
func TestGoldenDocuments(t *testing.T) {
	for name, again := range map[string]func(b []byte) ([]byte, error){
		"log.META": func(b []byte) ([]byte, error) {
			w, err := decodeWALState("it", b)
			if err != nil {
				return nil, err
			}
			return encodeWALState(w)
		},
		"snapshot.META": func(b []byte) ([]byte, error) {
			m, err := decodeSnapshotMeta("it", b)
			if err != nil {
				return nil, err
			}
			return encodeSnapshotMeta(m)
		},
	} {
		was := golden(t, name)
		was = was[len(walMetaMagic) : len(was)-4]
		if b, err := again(was); err != nil || !bytes.Equal(b, was) {
			t.Errorf("%s: %v\n%s\nwas\n%s", name, err, b, was)
		}
		newer := bytes.Replace(was, []byte("{"), []byte(`{"Later":1,`), 1)
		if _, err := again(newer); !errs.Is(err, errs.Unsupported) || !strings.Contains(err.Error(), "newer minikv") {
			t.Errorf("%s with a field of a later release: %v", name, err)
		}
	}
}
