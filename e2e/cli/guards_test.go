//go:build e2e

package cli

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func namesIn(t *testing.T, dir string) []string { return slices.Sorted(maps.Keys(filesIn(t, dir))) }

func TestDashNBesideDeleteNeedsConsent(t *testing.T) {
	s := start(t, "a")
	const warning = "-n means --no-clobber, not --dry-run"
	for _, flags := range []string{"-n --delete", "--delete -qn"} {
		dir := tree(t, "thesis")
		line := "sync " + flags + " s3://photos " + dir
		require.Contains(t, s.onTerminal(line, "n\n"), warning)
		require.NotContains(t, s.onTerminal(line+" --dry-run", ""), warning)
		require.Contains(t, s.run(2, line).Err, warning)
		require.Equal(t, []string{"thesis"}, namesIn(t, dir))
	}
	for flags, typed := range map[string]string{"-n": "y\n", "-n --yes": "", "--no-clobber": ""} {
		dir := tree(t, "thesis")
		shown := s.onTerminal("sync --delete s3://photos "+dir+" "+flags, typed)
		require.Equal(t, typed != "", strings.Contains(shown, "Continue?"), shown)
		require.Equal(t, []string{"a"}, namesIn(t, dir))
	}
}

func TestEmptySourceNeedsConsent(t *testing.T) {
	s := start(t, "a", "b")
	s.run(0, "mb new")
	s.put("new", "marker/")
	dir := tree(t, "x", "y/z")
	require.Contains(t, s.onTerminal("sync --delete s3://new "+dir, "n\n"), "has nothing to copy, so --delete empties")
	require.Len(t, filesIn(t, dir), 2)
	s.onTerminal("sync --delete --exclude .DS_Store "+tree(t, ".DS_Store")+" s3://photos", "n\n")
	require.Len(t, s.keys("photos"), 2)

	s.onTerminal("sync --delete s3://new "+dir, "y\n")
	require.Empty(t, filesIn(t, dir))
	require.Contains(t, s.run(2, "sync --delete", dir, "s3://photos").Err, "(2 in all)")
	require.Contains(t, s.run(2, "import --delete --bucket photos --from", dir).Err, "deletes 2 objects")
	require.Len(t, s.keys("photos"), 2)
	s.run(0, "sync --delete --yes", dir, "s3://photos")
	require.Empty(t, s.keys("photos"))
	require.Empty(t, s.run(0, "sync --delete", dir, "s3://photos").Err, "nothing is left to delete")
}

func TestAnExclusionCoversTheContentsOfAFolder(t *testing.T) {
	s := start(t, "a")
	s.run(0, "mb other")
	for pattern, folder := range map[string]string{
		"keep": "app/keep/", "*/keep": "app/keep/", "/keep": "keep/", "/keep/*": "keep/", "*-raw": "2026-raw/",
	} {
		kept := []string{folder + "x"}
		dir := tree(t, kept[0], "extra")
		s.run(0, "sync --delete s3://photos", dir, "--exclude", pattern)
		require.ElementsMatch(t, []string{"a", kept[0]}, namesIn(t, dir), pattern)

		s.run(0, "mv -r", dir, "s3://other", "--exclude", pattern)
		require.Equal(t, kept, namesIn(t, dir), pattern)
		require.Equal(t, []string{"a"}, s.keys("other"), pattern)

		s.put("other", kept[0])
		for _, line := range []string{"cp -r s3://other", "sync s3://other", "mv -r s3://other"} {
			copies := t.TempDir()
			s.run(0, line, copies, "--exclude", pattern)
			require.Equal(t, []string{"a"}, namesIn(t, copies), line)
		}
		s.put("other", "a")
		s.run(0, "rm -r --yes other --exclude", pattern)
		require.Equal(t, kept, s.keys("other"), pattern)
		s.run(0, "rm -r --yes other")
	}
}

func TestMaxDeleteIsCheckedBeforeTheFirstDeletion(t *testing.T) {
	s := start(t)
	all := []string{"d/a", "d/b", "d/c"}
	for _, line := range []string{
		"sync --delete DIR s3://photos/d", "rm -r photos/d", "rm photos/d/a photos/d/b photos/d/c",
		"mv -r s3://photos/d s3://minikv", "rb --force photos",
	} {
		s.put("photos", all...)
		line = strings.Replace(line, "DIR", tree(t, "new"), 1)
		require.Contains(t, s.run(4, line+" --max-delete 2").Err, "and --max-delete allows 2")
		require.Subset(t, s.keys("photos"), all, line)
		s.run(2, line+" --max-delete=-1")
		if !strings.HasPrefix(line, "rb") {
			s.run(4, line+" --max-delete 2 --dry-run")
			s.run(0, line+" --max-delete 3")
			require.NotContains(t, s.keys("photos"), "d/a", line)
			s.put("photos", "d/new")
			s.run(0, "rm photos/d/new")
		}
	}
	dir := tree(t, "a", "b")
	s.run(4, "mv -r --max-delete 1", dir, "s3://photos/moved")
	s.run(2, "sync --max-delete 1", dir, "s3://photos/moved")
	require.Len(t, filesIn(t, dir), 2)
	require.Equal(t, all, s.keys("photos"))
	s.run(0, "rb --force --max-delete 3 photos")
}

func TestMoveToAPathThatLooksRemoteAsks(t *testing.T) {
	s := startSerial(t, harness.Options{}, "a")
	t.Chdir(t.TempDir())
	require.Contains(t, s.onTerminal("mv s3://photos/a photos/b", "n\n"), `write "s3://photos/b"`)
	s.run(2, "mv s3://photos/a photos/b")
	s.run(2, "mv s3://photos/a minikv")
	require.Equal(t, []string{"a"}, s.keys("photos"))
	require.NoError(t, os.Mkdir("photos", 0o700))
	require.NotContains(t, s.onTerminal("mv s3://photos/a photos/b", ""), "Continue?")
	require.FileExists(t, "photos/b")
}
