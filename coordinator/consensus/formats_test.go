package consensus

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"strings"
	"testing"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// contents returns the contents of all files below dir, by path.
func contents(t testing.TB, fs vfs.FS, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	names, err := fs.List(dir)
	must(t, err)
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		st, err := fs.Stat(path)
		must(t, err)
		if st.IsDir() {
			maps.Copy(files, contents(t, fs, path))
			continue
		}
		b, err := vfs.ReadFile(fs, path, 64<<20)
		must(t, err)
		files[path] = string(b)
	}
	return files
}

// onlyFile returns the only file below dir whose path contains all parts.
func onlyFile(t testing.TB, fs vfs.FS, dir string, parts ...string) string {
	t.Helper()
	found := ""
files:
	for path := range contents(t, fs, dir) {
		for _, part := range parts {
			if !strings.Contains(path, part) {
				continue files
			}
		}
		if found != "" {
			t.Fatalf("%s and %s hold %v", found, path, parts)
		}
		found = path
	}
	if found == "" {
		t.Fatalf("no file holds %v", parts)
	}
	return found
}

// shiftVersion returns a function that adds by to the version of a sealed file and updates its
// checksum.
func shiftVersion(by int) func([]byte) {
	return func(b []byte) {
		b[7] += byte(by)
		binary.BigEndian.PutUint32(b[len(b)-4:], crc32c.Checksum(b[:len(b)-4]))
	}
}

// TestNewerFormatsAreRefused checks that Open refuses each file of a newer format and changes
// nothing, so that the newer release can continue where it stopped.
func TestNewerFormatsAreRefused(t *testing.T) {
	fs, _, _, h := leaderWithSnapshot(t)
	must(t, writeSealed(fs, fs.PathJoin(testDir, restoredName), restoredMagic, nil))
	sealed := func(parts ...string) func(int) {
		name := onlyFile(t, fs, testDir, parts...)
		return func(by int) { modifyFile(t, fs, name, shiftVersion(by)) }
	}
	store := func(parts ...string) func(int) {
		name := onlyFile(t, fs, testDir, append(parts, "marker.format-version")...)
		return func(by int) {
			newer := strings.TrimSuffix(name, ".024") + ".025"
			if by > 0 {
				must(t, fs.Rename(name, newer))
			} else {
				must(t, fs.Rename(newer, name))
			}
		}
	}
	for name, raise := range map[string]func(by int){
		"incarnation": sealed("/NODE"), "restored": sealed("/RESTORED"), "log": sealed("/log/META"), "current": sealed("/CURRENT"),
		"log entries": func(by int) {
			modifyFile(t, fs, fs.PathJoin(testDir, logDir, walMetaName), func(b []byte) {
				id := fmt.Append(nil, codecID)
				i := bytes.Index(b, id[:len(id)-1])
				b[i+len(id)-1] += byte(by)
				shiftVersion(0)(b)
			})
		},
		"tick": func(by int) {
			if by > 0 {
				must(t, writeSealed(fs, fs.PathJoin(testDir, tickName), tickMagic[:7]+"\x02", nil))
			} else {
				must(t, fs.Remove(fs.PathJoin(testDir, tickName)))
			}
		},
		"snapshot": sealed("/snapshots/", "/META"), "state's store": store("/state/"), "snapshot's store": store("/snapshots/"),
	} {
		raise(1)
		before := contents(t, fs, testDir)
		_, err := Open(testOptions(t, fs, testDir))
		if !errs.Is(err, errs.Unsupported) || !strings.Contains(err.Error(), "use a newer minikv") {
			t.Errorf("%s: %v", name, err)
		}
		if !maps.Equal(before, contents(t, fs, testDir)) {
			t.Errorf("%s: the folder was changed", name)
		}
		raise(-1)
	}
	n := openNode(t, testOptions(t, fs, testDir))
	awaitReady(t, n)
	if hash(t, n) != h {
		t.Fatal("the state differs")
	}
}
