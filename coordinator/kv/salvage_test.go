package kv

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
)

var damageAll = flag.Bool("damage.all", false, "damage each table at three offsets, instead of at one")

// TestSalvageLeavesOutOnlyTheDamagedRows checks that Salvage loses few rows around a damaged block,
// and never substitutes an older value for them.
func TestSalvageLeavesOutOnlyTheDamagedRows(t *testing.T) {
	const rows = 20_000
	key := func(i int) []byte { return fmt.Appendf(nil, "key-%06d", i) }
	value := func(version, i int) []byte { return fmt.Appendf(nil, "%d-%x", version, uint64(i)*0x9e3779b97f4a7c15) }
	base := vfs.NewMem()
	db, err := Open(base, "/db", Options{})
	require.NoError(t, err)
	for version := range 2 {
		b := db.NewBatch()
		for i := range rows {
			require.NoError(t, b.Set(key(i), value(version, i)))
		}
		require.NoError(t, b.Commit())
		require.NoError(t, db.Flush())
	}
	require.NoError(t, db.Close())
	var tables []Table
	Check(base, "/db", func(db *DB) { tables, err = db.Tables() })
	require.NoError(t, err)

	random := testenv.Rand(t)
	for _, table := range tables {
		offsets := []int64{0, table.Size / 3, table.Size / 2}
		if !*damageAll {
			offsets = []int64{offsets[random.IntN(len(offsets))]}
		}
		for _, at := range offsets {
			fs, name := base.CrashClone(vfs.Survival{Percent: 100}), "/db/"+table.Name
			require.NoError(t, CheckTable(fs, name))
			f, err := vfs.OpenFile(fs, name, os.O_RDWR, 0)
			require.NoError(t, err)
			_, err = f.WriteAt(bytes.Repeat([]byte{0xff}, 512), at)
			require.NoError(t, err)
			require.NoError(t, f.Close())
			require.ErrorContains(t, CheckTable(fs, name), "does not match its checksum")

			to, err := Open(fs, "/to", Options{})
			require.NoError(t, err)
			gaps, err := Salvage(fs, "/db", to)
			require.NoError(t, err)
			lost := 0
			for i := range rows {
				got, found, err := to.Get(nil, key(i))
				switch {
				case err != nil:
					t.Fatal(err)
				case !found:
					lost++
				case !bytes.Equal(value(1, i), got):
					t.Fatalf("row %d is %q, want %q", i, got, value(1, i))
				}
			}
			require.NoError(t, to.Close())
			require.True(t, gaps > 0 && lost > 0 && lost < 500, "%d rows in %d gaps are lost", lost, gaps)
		}
	}
}
