// Package integrity describes what an inspection finds in a coordinator's directory. Package
// consensus knows the files and inspects them; package disks compares and repairs copies by the
// reports.
package integrity

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// Mode says how much an inspection reads.
type Mode int

// The modes. Each reads the whole Raft log and all small files.
const (
	// Start leaves out the tables of a large database, unless there is a sign of damage.
	Start Mode = iota
	// Deep reads all tables and snapshots.
	Deep
	// Running is Deep for a directory that a coordinator is writing to.
	Running
)

// Inspector reads a coordinator's directory and changes nothing. An error means that the directory
// could not be judged, for example because a newer version wrote it.
type Inspector func(fs vfs.FS, dir string, mode Mode) (*Report, error)

// File is a file on one of several disks.
type File struct {
	FS   vfs.FS
	Path string
}

// Combiner puts the intact content of a file together from its damaged copies, or returns nil. name
// is relative to the coordinator's directory, and synced is the highest Report.Synced.
type Combiner func(name string, copies []File, synced uint64) []byte

// Position says how recent a directory is.
type Position struct {
	LogTerm, LogIndex uint64 // of the newest intact entry, or of the snapshot if that is newer
	Term, VoteTerm    uint64 // the current term, and that of the last vote
}

// Compare orders positions from old to new.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.LogTerm, q.LogTerm), cmp.Compare(p.LogIndex, q.LogIndex),
		cmp.Compare(p.Term, q.Term), cmp.Compare(p.VoteTerm, q.VoteTerm))
}

// Damage is a file that is missing, cannot be read or fails its checksums.
type Damage struct {
	File  string // relative to the directory
	Cause error
	// MaybeTorn says that a crash can leave the file in this state, and that a start loses nothing.
	MaybeTorn bool
}

// Report is the result of an inspection.
type Report struct {
	ID string // of the coordinator; "" if it is unknown
	Position
	// Synced is an entry that was synced for certain, even if it cannot be read any more. A copy that
	// ends before it lacks writes that may have been acknowledged.
	Synced uint64
	Damage []Damage
	Intact map[string]bool // the files that were verified, by their relative names
	// Usable says that a coordinator can start from the directory without a loss, because it can
	// rebuild whatever is damaged from the other files.
	Usable bool
}

// Damaged reports whether there is damage that no crash explains.
func (r *Report) Damaged() bool {
	return slices.ContainsFunc(r.Damage, func(d Damage) bool { return !d.MaybeTorn })
}

// Finding is a damaged file, and what became of it.
type Finding struct {
	Path     string
	Cause    error
	Repaired bool
}

// Findings lists the damage with the paths that it has below dir.
func (r *Report) Findings(fs vfs.FS, dir string) (all []Finding) {
	for _, d := range r.Damage {
		all = append(all, Finding{Path: fs.PathJoin(dir, d.File), Cause: d.Cause})
	}
	return all
}

func (f Finding) String() string { return f.Path + ": " + errs.Plain(f.Cause) }

// describedFindingsMax bounds the length of a message.
const describedFindingsMax = 6

// Describe names the first findings.
func Describe(all []Finding) string {
	var texts []string
	for _, f := range all[:min(len(all), describedFindingsMax)] {
		texts = append(texts, f.String())
	}
	if more := len(all) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more files", more))
	}
	return strings.Join(texts, "; ")
}

// UnusableError refuses a start from metadata that may lack acknowledged writes.
type UnusableError struct {
	Dir      string // the coordinator's directory that has the most
	Findings []Finding
}

func (e *UnusableError) Error() string {
	return "the metadata is damaged, and this node has no intact copy: " + Describe(e.Findings)
}

// Refuse returns an UnusableError of the kind errs.Corrupt.
func Refuse(dir string, findings []Finding) error {
	return errs.WrapKind("", errs.Corrupt, &UnusableError{dir, findings})
}

// IsDamage reports whether an error of reading a file says something about that file. A lack of
// permissions, memory or file descriptors does not.
func IsDamage(err error) bool {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		const structureNeedsCleaning = syscall.Errno(117) // EUCLEAN, from ext4 and XFS
		return slices.Contains([]syscall.Errno{syscall.ENOENT, syscall.EIO, syscall.EBADMSG, structureNeedsCleaning}, errno)
	}
	return errs.Is(err, errs.Corrupt) || errs.Is(err, errs.LimitExceeded) || errors.Is(err, os.ErrNotExist) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// Update merges the findings after an attempt to repair into the earlier ones. Those that do not
// come up again are repaired.
func Update(earlier, now []Finding) []Finding {
	var all []Finding
	for _, f := range earlier {
		if !slices.ContainsFunc(now, func(g Finding) bool { return g.Path == f.Path }) {
			f.Repaired = true
			all = append(all, f)
		}
	}
	return append(all, now...)
}
