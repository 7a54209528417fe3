package consensus

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
)

const (
	// startTableBytesMax is the size of the largest database whose tables are verified at every start,
	// which takes about 50 ms. The scrub verifies a larger database soon after the start.
	startTableBytesMax = 64 << 20
	// deepCheckName is an empty file that makes the next start verify all tables, whatever their size.
	deepCheckName = "CHECK"
	// runningPasses is the number of consecutive passes in which a file of a running coordinator must
	// fail to count as damaged. The coordinator may remove or append to a file during a pass.
	runningPasses = 3
)

var (
	logMetaFile = path.Join(logDir, walMetaName)
	currentFile = path.Join(stateDir, currentName)
)

// Inspect is the integrity.Inspector of a coordinator's directory.
func Inspect(fs vfs.FS, dir string, mode integrity.Mode) (*integrity.Report, error) {
	in, err := inspect(fs, dir, mode)
	if err != nil {
		return nil, err
	}
	return &in.Report, nil
}

// inspection is an integrity.Report with the additional details that a repair or an export needs.
type inspection struct {
	integrity.Report
	fs     vfs.FS
	dir    string
	deep   bool
	opened bool          // a coordinator has the directory open, so it is not a new one
	tables map[any]error // the result for each table verified so far, by tableKey
	err    error         // the first error that does not indicate damage

	state     store
	snapshots []store // newest first
	meta      *walState
	segments  []segmentReport
	verified  verifiedEntries
}

// store describes an inspected database: the live database or a snapshot.
type store struct {
	// name is the path relative to the coordinator's directory. It is empty if there is no live
	// database.
	name    string
	covered uint64 // the database contains all log entries up to this index
	intact  bool   // no damage was found in the parts that were verified

	// The remaining fields are set only for a snapshot.
	index, term uint64
	listed      bool // the snapshot's META file is intact
}

type segmentReport struct {
	types.SegmentInfo
	damaged bool
	last    uint64 // the index of the newest intact entry, or 0 if there is none
}

func inspect(fs vfs.FS, dir string, mode integrity.Mode) (*inspection, error) {
	if err := checkFormats(fs, dir); err != nil {
		return nil, err
	}
	tables := map[any]error{}
	pass := func(deep bool) *inspection {
		in := &inspection{fs: fs, dir: dir, deep: deep, opened: mode == integrity.Running, tables: tables}
		in.run()
		return in
	}
	in := pass(mode != integrity.Start || worthDeepCheck(fs, dir))
	if !in.deep && in.err == nil && (len(in.Damage) > 0 || !in.Usable) {
		in = pass(true)
	}
	for i := 1; mode == integrity.Running && i < runningPasses && len(in.Damage) > 0 && in.err == nil; i++ {
		earlier := in.Damage
		in = pass(true)
		in.Damage = slices.DeleteFunc(in.Damage, func(d integrity.Damage) bool {
			return !slices.ContainsFunc(earlier, func(e integrity.Damage) bool { return e.File == d.File })
		})
	}
	return in, errs.Wrap("consensus.Inspect", in.err)
}

// worthDeepCheck reports whether a start should verify all tables, because the database is small or
// the previous run found damage in it.
func worthDeepCheck(fs vfs.FS, dir string) bool {
	if _, err := fs.Stat(fs.PathJoin(dir, deepCheckName)); err == nil {
		return true
	}
	total := int64(0)
	for _, db := range pathsIn(fs, fs.PathJoin(dir, stateDir)) {
		size, _ := tarSize(fs, db) // the inspection itself reports unreadable files
		total += size
	}
	return total <= startTableBytesMax
}

func (in *inspection) path(name string) string { return in.fs.PathJoin(in.dir, name) }

func (in *inspection) has(name string) bool {
	_, err := in.fs.Stat(in.path(name))
	return !vfs.IsNotExist(err)
}

// record adds the result of checking a file to the report, and reports whether the file is intact.
func (in *inspection) record(file string, err error) bool {
	switch {
	case err == nil:
		in.Intact[file] = true
	case vfs.IsNotExist(err):
		in.Damage = append(in.Damage, integrity.Damage{File: file, Cause: errs.E("", errs.Corrupt, "it is missing")})
	case integrity.IsDamage(err):
		text := strings.Replace(errs.Plain(err), in.path(file), "it", 1)
		in.Damage = append(in.Damage, integrity.Damage{File: file, Cause: errs.E("", errs.Corrupt, "%s", text)})
	default:
		in.err = cmp.Or(in.err, err)
	}
	return err == nil
}

// run checks the database, then the snapshots, then the log. A coordinator writes them in the
// opposite order, so the inspection also works while the coordinator is running.
func (in *inspection) run() {
	in.Intact = map[string]bool{}
	in.checkState()
	in.checkSnapshots()
	in.checkLog()
	in.checkNode()
	if len(in.snapshots) > 0 && in.snapshots[0].index > in.LogIndex {
		in.LogTerm, in.LogIndex = in.snapshots[0].term, in.snapshots[0].index
	}
	in.decideUsable()
}

func (in *inspection) checkNode() {
	if !in.opened && !slices.ContainsFunc([]string{nodeName, logDir, stateDir, snapshotDir}, in.has) {
		return // the directory is new
	}
	b, err := readSealed(in.fs, in.path(nodeName), nodeMagic)
	if in.record(nodeName, err) {
		in.ID = hex.EncodeToString(b)
	}
}

func (in *inspection) checkState() {
	b, err := readSealed(in.fs, in.path(currentFile), currentMagic)
	if vfs.IsNotExist(err) && !in.opened { // a start creates an empty database
		in.state.intact = true
		return
	}
	number, _ := strconv.ParseUint(string(b), 10, 64)
	if in.record(currentFile, err) {
		in.state.name = path.Join(stateDir, stateName(number))
		in.state.covered, in.state.intact = in.checkStore(in.state.name, true)
	}
}

// checkStore verifies a database, and returns the index up to which it covers the log. Only a live
// database can have been torn by a crash.
func (in *inspection) checkStore(name string, live bool) (at uint64, intact bool) {
	before := len(in.Damage)
	for _, f := range kv.Check(in.fs, in.path(name), func(db *kv.DB) {
		tables, err := db.Tables()
		for _, t := range tables {
			in.checkTable(path.Join(name, t.Name), t.Size)
		}
		if len(in.Damage) == before && err == nil {
			at, err = covered(db)
		}
		if err != nil {
			in.record(name, errs.WrapKind("", errs.Corrupt, err))
		}
	}) {
		damaged := len(in.Damage)
		in.record(path.Join(name, f.Name), f.Err)
		if len(in.Damage) > damaged {
			in.Damage[damaged].MaybeTorn = live && f.MaybeTorn && damaged == before
		}
	}
	return at, len(in.Damage) == before || in.Damage[before].MaybeTorn
}

func (in *inspection) checkTable(name string, size int64) {
	info, err := in.fs.Stat(in.path(name))
	if err == nil && info.Size() != size {
		err = errs.E("", errs.Corrupt, "it has %d bytes instead of %d", info.Size(), size)
	}
	if err == nil && !in.deep {
		return
	}
	if err == nil {
		key := tableKey(name, info)
		if _, checked := in.tables[key]; !checked {
			in.tables[key] = kv.CheckTable(in.fs, in.path(name))
		}
		if err = in.tables[key]; vfs.IsNotExist(err) {
			delete(in.tables, key) // another hard link to the table may still exist
		}
	}
	in.record(name, err)
}

// tableKey returns a key that is the same for all hard links to a table, so that a table that
// snapshots share is read only once.
func tableKey(name string, info vfs.FileInfo) any {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return [3]any{path.Base(name), st.Ino, info.Size()}
	}
	return name
}

// verifyStore returns errs.Corrupt if the database in dir is damaged. The database must not be
// written to during the call.
func verifyStore(fs vfs.FS, dir string) error {
	in := &inspection{fs: fs, dir: dir, deep: true, tables: map[any]error{}}
	in.Intact = map[string]bool{}
	if _, intact := in.checkStore(".", false); in.err == nil && !intact {
		return errs.E("", errs.Corrupt, "the metadata is damaged: %s", integrity.Describe(in.Findings(fs, dir)))
	}
	return in.err
}

func (in *inspection) checkSnapshots() {
	ids, err := (&snapshotStore{fs: in.fs, dir: in.path(snapshotDir)}).ids()
	if err != nil && !vfs.IsNotExist(err) {
		in.record(snapshotDir, err)
	}
	for _, id := range ids {
		in.snapshots = append(in.snapshots, in.checkSnapshot(id, id))
	}
}

func (in *inspection) checkSnapshot(folder, id string) store {
	snaps := &snapshotStore{fs: in.fs, dir: in.path(snapshotDir)}
	s := store{name: path.Join(snapshotDir, folder)}
	// If the name does not parse, the check of META below fails.
	_, _ = fmt.Sscanf(id, "%d-%d-", &s.index, &s.term)
	m, err := snaps.readMetaIn(folder, id)
	s.listed = in.record(path.Join(s.name, snapshotMeta), err)
	s.intact = s.listed
	if !in.deep {
		return s
	}
	db := path.Join(s.name, snapshotDB)
	if s.covered, s.intact = in.checkStore(db, false); s.intact && s.listed {
		// A size mismatch is recorded for the directory, but a match is not, because Report.Intact lists
		// only files.
		if err := snaps.checkSize(folder, m); err != nil {
			s.intact = in.record(db, err)
		}
	}
	return s
}

func (in *inspection) readLogMeta() (walState, error) {
	b, err := readSealed(in.fs, in.path(logMetaFile), walMetaMagic)
	if err != nil {
		return walState{}, err
	}
	return decodeWALState(logMetaFile, b)
}

// checkLog verifies the log's META and segments, and records how far the log reaches. Without an
// intact META, it finds the segments by their names.
func (in *inspection) checkLog() {
	dir := in.path(logDir)
	mark := readSynced(in.fs, dir)
	meta, err := in.readLogMeta()
	if err == nil && mark.index > 0 && mark.segment >= meta.NextSegmentID {
		err = errs.E("", errs.Corrupt, "it is older than the segments of the Raft log")
	}
	if err != nil {
		meta = walState{Segments: in.segmentsByName()}
		if vfs.IsNotExist(err) && !in.opened && len(meta.Segments)+len(in.snapshots) == 0 && !in.has(currentFile) {
			return // the directory is new
		}
	}
	if in.record(logMetaFile, err) {
		in.meta = &meta
	}
	in.Term, in.VoteTerm = stableNumber(meta, string(keyCurrentTerm)), stableNumber(meta, keyVoteTerm)
	in.verified = verifiedEntries{}
	var buffer []byte
	for _, info := range meta.Segments {
		s, synced, err := checkSegment(in.fs, dir, info, meta.Certified, mark, buffer)
		buffer = s.data
		r := segmentReport{SegmentInfo: info, damaged: !in.record(path.Join(logDir, segment.FileName(info)), err)}
		entries := s.entries[:s.whole]
		if r.damaged {
			entries = s.entries
		} else {
			in.verified.add(&r, s)
		}
		for _, e := range slices.Backward(entries) {
			if r.holds(e.index) {
				r.last = e.index
				in.LogTerm, in.LogIndex = e.term, e.index
				break
			}
		}
		in.Synced = max(in.Synced, synced)
		in.segments = append(in.segments, r)
	}
}

// holds reports whether an entry of the segment's file is part of the log.
func (r *segmentReport) holds(index uint64) bool {
	return index >= r.MinIndex && (r.MaxIndex == 0 || index <= r.MaxIndex)
}

// segmentsByName derives the list of segments from their file names, for a log whose META cannot be
// read. Each segment ends where the next one begins.
func (in *inspection) segmentsByName() (all []types.SegmentInfo) {
	for _, name := range pathsIn(in.fs, in.path(logDir)) {
		var info types.SegmentInfo
		if _, err := fmt.Sscanf(in.fs.PathBase(name), segmentNameFormat, &info.BaseIndex, &info.ID); err == nil {
			info.MinIndex = info.BaseIndex
			all = append(all, info)
		}
	}
	slices.SortFunc(all, func(a, b types.SegmentInfo) int { return cmp.Compare(a.ID, b.ID) })
	for i := len(all) - 2; i >= 0; i-- {
		if all[i].MaxIndex = all[i+1].BaseIndex - 1; all[i].MaxIndex < all[i].BaseIndex {
			all = slices.Delete(all, i, i+1) // the log was truncated to before this segment
		}
	}
	return all
}

// stableNumber decodes a number as raft-wal stores it.
func stableNumber(m walState, key string) uint64 {
	if b := m.Stable[key]; len(b) == 8 {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// usable reports whether Raft can start from the snapshot s. That requires an intact META, and
// either an intact snapshot database or a live database that already covers the snapshot.
func (in *inspection) usable(s store) bool {
	covered := in.state.intact && in.state.covered >= s.index
	return s.listed && (s.intact || covered)
}

// base returns the index of the newest usable snapshot, or 0 if there is none.
func (in *inspection) base() uint64 {
	if i := slices.IndexFunc(in.snapshots, in.usable); i >= 0 {
		return in.snapshots[i].index
	}
	return 0
}

// keptSegments returns the segments after the last damaged one.
func (in *inspection) keptSegments() []segmentReport {
	for i, s := range slices.Backward(in.segments) {
		if s.damaged {
			return in.segments[i+1:]
		}
	}
	return in.segments
}

// decideUsable sets Usable if a usable snapshot and the intact end of the log together hold every
// entry. The live database can be rebuilt from those two.
func (in *inspection) decideUsable() {
	kept := in.keptSegments()
	nodeIntact := in.has(nodeName) == (in.ID != "") && !in.damaged(nodeName)
	logEndIntact := len(kept) > 0 || len(in.segments) == 0
	in.Usable = nodeIntact && !in.damaged(logMetaFile) && logEndIntact
	if !in.Usable {
		return
	}
	first, last := uint64(0), uint64(0) // the log's range; 0 if the log is empty
	for _, s := range kept {
		if s.last > 0 {
			first, last = cmp.Or(first, s.MinIndex), s.last
		}
	}
	complete := func(base uint64) bool {
		if first == 0 {
			nothingApplied := in.state.intact && in.state.covered == 0
			return base >= max(in.LogIndex, in.Synced) && (base > 0 || nothingApplied)
		}
		return first <= base+1 && max(base, last) >= in.LogIndex
	}
	in.Usable = complete(in.base()) || complete(in.quarantinedBase())
	if !in.Usable && !in.Damaged() {
		in.record(snapshotDir, errs.E("", errs.Corrupt, "no snapshot reaches the beginning of the Raft log, or the log is missing"))
	}
	if in.Usable && in.logIsOutdated() {
		in.Usable = false
		in.record(logDir, errs.E("", errs.Corrupt, "it ends at entry %d, but the database has applied entries up to %d", in.LogIndex, in.state.covered))
	}
}

// logIsOutdated reports whether the database has entries that neither the log nor a snapshot has.
// No crash can cause that state (C2). The database in a leader's snapshot can be ahead of the
// snapshot's index, so the result is false if any snapshot is damaged or quarantined.
func (in *inspection) logIsOutdated() bool {
	if !in.state.intact || in.state.covered <= in.LogIndex {
		return false
	}
	for _, s := range in.snapshots {
		if !s.intact || s.covered >= in.state.covered {
			return false
		}
	}
	return !slices.ContainsFunc(pathsIn(in.fs, in.path(snapshotDir)), func(name string) bool { return strings.HasSuffix(name, badSuffix) })
}

// endIsUnknown reports whether the log may have had later entries of which no trace is left.
func (in *inspection) endIsUnknown() bool {
	if in.Usable {
		return false
	}
	if len(in.segments) == 0 {
		return true
	}
	tail := in.segments[len(in.segments)-1]
	gone := !in.has(path.Join(logDir, segment.FileName(tail.SegmentInfo))) && in.Synced < tail.BaseIndex
	appliedMore := in.state.covered > in.Synced
	return gone || (appliedMore && in.logIsOutdated())
}

// quarantinedBase returns the index of the newest quarantined snapshot that is intact, or 0 if
// there is none. snapshotStore.takeBack can return such a snapshot to the store.
func (in *inspection) quarantinedBase() (index uint64) {
	quiet := &inspection{fs: in.fs, dir: in.dir, deep: true, tables: in.tables}
	quiet.Intact = map[string]bool{}
	for _, name := range pathsIn(in.fs, in.path(snapshotDir)) {
		if id, aside := strings.CutSuffix(in.fs.PathBase(name), badSuffix); aside {
			if s := quiet.checkSnapshot(id+badSuffix, id); s.listed && s.intact {
				index = max(index, s.index)
			}
		}
	}
	return index
}

// damaged reports whether the named file, or any file below the named directory, is damaged.
func (in *inspection) damaged(name string) bool {
	return slices.ContainsFunc(in.Damage, func(d integrity.Damage) bool { return d.File == name || strings.HasPrefix(d.File, name+"/") })
}
