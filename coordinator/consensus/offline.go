package consensus

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// Offline reads the directory of a stopped coordinator, and writes nothing to it.
type Offline struct {
	in  *inspection
	log salvagedLog
}

// OpenOffline verifies the files in dir, which may be damaged. The caller must keep coordinators
// from starting there.
func OpenOffline(fs vfs.FS, dir string) (*Offline, Loss, error) {
	in, err := inspect(fs, dir, integrity.Deep)
	if err != nil {
		return nil, Loss{}, err
	}
	if !in.has(nodeName) && !in.has(logDir) {
		return nil, Loss{}, errs.E("consensus.OpenOffline", errs.Invalid, "%s has no metadata: name the data directory of a coordinator", dir)
	}
	loss := Loss{EndUnknown: in.endIsUnknown()}
	if in.Damaged() {
		loss.Damage = in.Findings(fs, dir)
	}
	return &Offline{in: in, log: salvagedLog{in: in}}, loss, nil
}

// LogRange returns the indexes of the first and last entries. In an empty log, first exceeds last.
func (o *Offline) LogRange() (first, last uint64) {
	if len(o.in.segments) == 0 {
		return 1, 0
	}
	last = o.in.Synced
	for _, s := range o.in.segments {
		last = max(last, s.last)
	}
	return o.in.segments[0].MinIndex, last
}

// Entry returns an entry of the log, and its commands if it has any.
func (o *Offline) Entry(index uint64) (l raft.Log, commands []*metapb.Command, err error) {
	if err := o.log.read(index, &l); err != nil {
		return l, nil, err
	}
	if l.Type != raft.LogCommand {
		return l, nil, nil
	}
	e, err := meta.DecodeEntry(l.Data)
	return l, e.GetCommands(), err
}

// Rebuilds reports whether CopyState begins with a snapshot or the log, instead of the database.
func (o *Offline) Rebuilds() bool {
	base, _ := o.in.bestStore()
	return base == "" || base != o.in.state.name
}

// CopyState builds the state that Export would return in the empty directory scratch, and opens it.
// It adds what it cannot read to loss.
func (o *Offline) CopyState(scratch string, loss *Loss) (*kv.DB, error) {
	copied := &state{fs: o.in.fs, dir: scratch, opts: kv.Options{Temporary: true}}
	if _, err := o.in.salvageInto(copied, loss); err != nil {
		return nil, err
	}
	db, _, err := copied.openNumber(1)
	return db, err
}

// Advance applies the entries up to last to db, which is an earlier state of the same Raft group.
func (o *Offline) Advance(db *kv.DB, last uint64) error {
	index, term, err := db.Applied()
	if err != nil {
		return err
	}
	read := func(index uint64, l *raft.Log) error {
		err := o.log.read(index, l)
		if errors.Is(err, raft.ErrLogNotFound) {
			return fmt.Errorf("the log in %s lacks entry %d", o.in.dir, index)
		}
		return err
	}
	// Two logs that have an entry with the same index and term agree on all entries up to it.
	var shared raft.Log
	if err := read(index, &shared); err != nil {
		return err
	}
	if shared.Term != term {
		return fmt.Errorf("entry %d has term %d in %s, but term %d on the other side", index, shared.Term, o.in.dir, term)
	}
	machine, err := meta.New(db)
	if err != nil {
		return err
	}
	return (&state{db: db, machine: machine}).replay(last, read, nil)
}

// UnpackDatabase writes the tar stream of a backup to the empty directory scratch, and opens it.
func UnpackDatabase(fs vfs.FS, scratch string, tar io.Reader) (*kv.DB, error) {
	if err := readTar(fs, scratch, tar); err != nil {
		return nil, err
	}
	return kv.Open(markerFS{fs}, scratch, kv.Options{Temporary: true})
}
