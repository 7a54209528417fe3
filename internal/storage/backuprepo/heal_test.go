package backuprepo

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/storage/backuprepo/target"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

func TestAHealedBackupOutlivesTheOneThatHealedIt(t *testing.T) {
	f := newFixture(t)
	f.keep = Retention{Last: 1, Daily: 2}
	f.backup(1, 5)
	f.flip(f.names(packsFolder)[0], 20)
	f.now = f.now.AddDate(0, 0, 1)
	f.backup(1, 3)
	for round := range 3 {
		if round == 2 {
			f.flip(f.names(headsFolder)[0], 20)
			require.NoError(t, f.Adopt(t.Context(), f.current(), Position{}, f.now))
		}
		f.backup(6, 9)
		oldest := f.current().Backups[0]
		require.False(t, oldest.Damaged)
		require.Equal(t, 1, f.lostIn(oldest), "in its own packs")
		lost := Entry{Key: KeyOf(blobID(1)), Len: len(blobData(1))}
		blobs, err := openFixture(t, f.fs).ReadAnyCopies(t.Context(), []Entry{lost}, new([]byte))
		require.NoError(t, err)
		require.Equal(t, blobData(1), blobs[0])
	}
	f.now = f.now.AddDate(0, 0, 1)
	f.backup(6, 9)
	require.Len(t, f.names(packsFolder), 1, "the substitute expires with the backup")
}

func TestABackupWithoutAnotherCopyStaysDamaged(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 5)
	f.flip(f.names(packsFolder)[0], 20)
	f.backup(2, 5)
	require.True(t, f.current().Backups[0].Damaged)
}

func TestIncompleteBackupsHaveADailyHistory(t *testing.T) {
	kept := []Backup{{}}
	for hours := 24; hours < 7*24; hours += 12 {
		at := time.Time{}.Add(time.Duration(hours) * time.Hour)
		kept = Retention{Daily: 30}.apply(append(kept, Backup{Trusted: at, Lacks: []string{"data"}}))
	}
	require.Len(t, kept, 7)
}

func TestADiskThatIsSwappedInGetsNoCommit(t *testing.T) {
	f, other := newFixture(t), newFixture(t)
	f.backup(1, 5)
	other.backup(2, 5)
	for _, second := range []*vfs.Mem{other.fs, f.fs.Clone()} {
		f := openFixture(t, f.fs.Clone())
		w, err := f.NewWriter(t.Context(), f.current(), WriteOptions{Keep: f.keep, Limit: throttle.New(nil, 0), Counts: new(Counts)})
		require.NoError(t, err)
		require.NoError(t, w.AddFile(t.Context(), "table", 3, strings.NewReader("new")))
		f.target = targetIn(t, second)
		_, err = w.Commit(t.Context(), new(Manifest))
		require.ErrorContains(t, err, "which disk is mounted")
		require.Len(t, openFixture(t, second).intact(), 1)
	}
}

func TestAFullTargetIsPruned(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 20)
	f.backup(21, 40)
	prune := func() error {
		f.fs.SetCapacity(1 << 30)
		usage, err := f.fs.GetDiskUsage("/repo")
		require.NoError(t, err)
		f.fs.SetCapacity(int64(usage.UsedBytes))
		w, err := f.NewWriter(t.Context(), f.current(), WriteOptions{Keep: Retention{Last: 1}, Limit: throttle.New(nil, 0), Counts: new(Counts)})
		require.NoError(t, err)
		_, err = w.Prune(t.Context(), Position{})
		return err
	}
	require.NoError(t, prune())
	require.Equal(t, []uint64{21}, f.intact())
	require.Regexp(t, `accepts a file of \d+ bytes`, prune(), "without the spare file")
}

func TestPruningKeepsTheLastRestorableBackup(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 5)
	f.backup(6, 9)
	newest, err := f.Manifest(t.Context(), f.current().Backups[1].Manifest)
	require.NoError(t, err)
	require.NoError(t, f.target.Delete(t.Context(), newest.Catalog.Packs[0].Name))
	w, err := f.NewWriter(t.Context(), f.current(), WriteOptions{Keep: Retention{Last: 1}, Limit: throttle.New(nil, 0), Counts: new(Counts)})
	require.NoError(t, err)
	done, err := w.Prune(t.Context(), Position{})
	require.NoError(t, err)
	require.Empty(t, done.Expired)
}

// partlyDown is a Target that cannot deliver one file.
type partlyDown struct {
	target.Target
	name string
}

func (p partlyDown) ReadAt(ctx context.Context, name string, dst []byte, offset int64) error {
	if name == p.name {
		return errs.WrapKind("", errs.Corrupt, target.ErrUnreadable)
	}
	return p.Target.ReadAt(ctx, name, dst, offset)
}

func TestNoBackupIsDroppedForReadErrors(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 5)
	f.target, f.drop = partlyDown{f.target, f.names(packsFolder)[0]}, true
	f.backup(6, 9)
	require.Equal(t, []uint64{1, 6}, openFixture(t, f.fs).intact())
}

func TestANewBackupHealsTheMetadataOfOlderOnes(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 5)
	f.flip(f.names(metadataFolder)[0], 20)
	f.backup(1, 5)
	require.False(t, f.current().Backups[0].Damaged)
	require.Len(t, openFixture(t, f.fs).intact(), 2)
}

func TestNewlyFoundDamageDisplacesNoIntactBackup(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 2)
	f.backup(4, 5)
	second, err := f.Manifest(t.Context(), f.current().Backups[1].Manifest)
	require.NoError(t, err)
	f.flip(second.Catalog.Packs[0].Name, 20)
	f.backup(7, 8)
	require.EqualValues(t, 1, f.current().Backups[0].Buckets)
}

func TestAFullCheckReadsTheFilesOfOlderBackups(t *testing.T) {
	f := newFixture(t)
	f.keep.Last = 5
	f.backup(1, 2)
	pack := f.names(packsFolder)[0]
	f.backup(4, 5)
	f.flip(pack, 20)
	f.backup(4, 5)
	require.True(t, f.current().Backups[0].Damaged)
}

// commitEmpty adds a backup without files.
func (f *fixture) commitEmpty(o WriteOptions, m *Manifest) *Committed {
	o.Keep, o.Limit, o.Counts = f.keep, throttle.New(nil, 0), new(Counts)
	w, err := f.NewWriter(f.t.Context(), f.current(), o)
	require.NoError(f.t, err)
	done, err := w.Commit(f.t.Context(), m)
	require.NoError(f.t, err)
	return done
}

func TestTheLastCopyOfANeededKeyDoesNotExpire(t *testing.T) {
	f := newFixture(t)
	f.keep = Retention{Last: 1, Daily: 2}
	created, later := map[uint32]int64{1: 100}, Backup{Trusted: f.now.AddDate(0, 0, 1)}
	f.commitEmpty(WriteOptions{}, &Manifest{Backup: Backup{Lacks: []string{"a key"}}, RingCreated: created})
	f.commitEmpty(WriteOptions{}, &Manifest{Backup: later, RingCreated: created, RingKeys: map[uint32][]byte{1: {1}}})
	require.Empty(t, f.commitEmpty(WriteOptions{}, &Manifest{Backup: later}).Expired)
	f.keep.Daily = 1
	require.Len(t, f.commitEmpty(WriteOptions{}, &Manifest{Backup: later}).Backups, 1)
}

func TestOnlyConfirmedBackupsAreDropped(t *testing.T) {
	f := newFixture(t)
	f.backup(1, 2)
	f.backup(4, 5)
	require.NoError(t, f.deleteAll(t.Context(), f.names(packsFolder)))
	confirmed := []string{f.current().Backups[1].ID()}
	done := f.commitEmpty(WriteOptions{DropDamaged: true, DropOnly: confirmed}, new(Manifest))
	require.Equal(t, confirmed, done.Dropped)
	require.Len(t, done.Backups, 2)
}
