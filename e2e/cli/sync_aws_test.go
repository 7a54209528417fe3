//go:build e2e && long

package cli

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/testutil/testenv"
)

// editTree writes and deletes files as a seed decides. Each seed writes another size, because aws
// can miss other edits.
func editTree(t *testing.T, dir string, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	for _, folder := range []string{"", "a/", "a/b/", "a-b/", ".git/", "ä +%/"} {
		for _, base := range []string{"1.txt", "2.txt", "ö.jpg", "[x].log", "y.tmp"} {
			name := dir + "/" + folder + base
			switch random.IntN(4) {
			case 0:
				require.NoError(t, os.RemoveAll(name))
			case 1, 2:
				require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
				require.NoError(t, os.WriteFile(name, []byte(folder+base+strings.Repeat("x", int(seed))), 0o600))
			}
		}
	}
}

func TestSyncMoveAndFiltersAgreeWithAWS(t *testing.T) {
	testenv.Need(t, "aws")
	s := start(t)
	s.run(0, "mb ours")
	s.run(0, "mb theirs")
	ours, theirs := t.TempDir(), t.TempDir()
	for seed, line := range []string{
		"sync DIR/src @/one --exclude DIR/src/a/*",
		"sync @/one @/one-more --exclude *.txt --include *[!1].txt",
		"sync @/one DIR/down --exclude a --exclude ?.jpg",
		"sync DIR/src @/one --delete --dryrun",
		"sync DIR/src @/one/ --delete --exclude .git/* --exclude *.tmp --include a/*",
		"sync @/one @/one-more --delete --exclude *[[]x].log",
		"sync @/one/ DIR/down --delete --include *.txt --exclude a*",
		"cp --recursive DIR/src @/one --exclude */b/*",
		"mv --recursive DIR/src @/two --exclude * --include *[0-9].*",
		"mv --recursive @/one @/two --exclude a/*",
		"mv --recursive @/two DIR/down --exclude *.jpg",
		"rm --recursive @/one-more --exclude */* --include a-b/*",
	} {
		editTree(t, ours+"/src", uint64(seed))
		editTree(t, theirs+"/src", uint64(seed))
		require.NotEmpty(t, s.run(0, strings.NewReplacer("@", "s3://ours", "DIR", ours).Replace(line)).Out, line)
		s.aws(strings.NewReplacer("@", "s3://theirs", "DIR", theirs).Replace(line))
		require.Equal(t, s.contents("theirs"), s.contents("ours"), line)
		require.Equal(t, filesIn(t, theirs), filesIn(t, ours), line)
	}
	du := strings.Fields(s.run(0, "du ours/one").Out)
	require.Contains(t, s.aws("ls --recursive --summarize s3://ours/one/"), fmt.Sprintf("Total Objects: %s\n   Total Size: %s\n", du[1], du[0]))
}
