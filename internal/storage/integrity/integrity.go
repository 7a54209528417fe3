// Package integrity defines the results of inspecting a coordinator's directory for damage. The
// main type is Report. Package consensus knows the files and implements the Inspector, and package
// disks uses the reports to compare and repair the copies on several disks.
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

// Mode selects how much an inspection reads.
type Mode int

// The inspection modes. Each reads the whole Raft log and all small files.
const (
	// Start skips the Pebble tables of a large database, unless there is a sign of damage.
	Start Mode = iota
	// Deep reads all Pebble tables and snapshots.
	Deep
	// Running is like Deep, for a directory that a running coordinator is writing to.
	Running
)

// Inspector checks a coordinator's directory without modifying it. An error means that it could not
// determine whether the directory is intact, for example because a newer release wrote it.
type Inspector func(fs vfs.FS, dir string, mode Mode) (*Report, error)

// File is a file on one of several disks.
type File struct {
	FS   vfs.FS
	Path string
}

// Combiner reassembles the intact content of a file from its damaged copies, or returns nil if it
// cannot. name is relative to the coordinator's directory, and synced is the highest Report.Synced.
type Combiner func(name string, copies []File, synced uint64) []byte

// Position describes how recent the Raft state in a coordinator's directory is.
type Position struct {
	// LogTerm and LogIndex identify the newest intact Raft entry, or the snapshot if that is newer.
	LogTerm, LogIndex uint64
	Term, VoteTerm    uint64 // the current Raft term, and the term of the last vote
}

// Compare orders positions from old to new.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.LogTerm, q.LogTerm), cmp.Compare(p.LogIndex, q.LogIndex),
		cmp.Compare(p.Term, q.Term), cmp.Compare(p.VoteTerm, q.VoteTerm))
}

// Damage describes a file that is missing, cannot be read or fails its checksums.
type Damage struct {
	File  string // relative to the coordinator's directory
	Cause error
	// MaybeTorn means that a crash can leave the file in this state, and that starting from it loses
	// no data.
	MaybeTorn bool
}

// Report is the result of an inspection.
type Report struct {
	ID string // the coordinator's id, or "" if it is unknown
	Position
	// Synced is the index of a Raft entry that was certainly synced, even if it is no longer readable.
	// A copy that ends before this entry lacks writes that may have been acknowledged.
	Synced uint64
	Damage []Damage
	Intact map[string]bool // the files that were verified, by their relative names
	// Usable means that a coordinator can start from the directory without losing data, because it can
	// rebuild all damaged files from the others.
	Usable bool
}

// Damaged reports whether the inspection found damage that a crash cannot explain.
func (r *Report) Damaged() bool {
	return slices.ContainsFunc(r.Damage, func(d Damage) bool { return !d.MaybeTorn })
}

// Finding describes a damaged file, and whether it was repaired.
type Finding struct {
	Path     string
	Cause    error
	Repaired bool
}

// Findings returns a Finding for each damaged file in the report, with its path joined to dir.
func (r *Report) Findings(fs vfs.FS, dir string) (all []Finding) {
	for _, d := range r.Damage {
		all = append(all, Finding{Path: fs.PathJoin(dir, d.File), Cause: d.Cause})
	}
	return all
}

func (f Finding) String() string { return f.Path + ": " + errs.Plain(f.Cause) }

// describedFindingsMax is the maximum number of findings that Describe lists.
const describedFindingsMax = 6

// Describe formats the first few findings for a message, and counts the rest.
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

// UnusableError means that a coordinator cannot start, because its metadata is damaged and may lack
// acknowledged writes.
type UnusableError struct {
	Dir      string // the most complete copy of the coordinator's directory
	Findings []Finding
}

func (e *UnusableError) Error() string {
	return "the metadata is damaged, and this node has no intact copy: " + Describe(e.Findings)
}

// Refuse returns an UnusableError of the kind errs.Corrupt.
func Refuse(dir string, findings []Finding) error {
	return errs.WrapKind("", errs.Corrupt, &UnusableError{dir, findings})
}

// IsDamage reports whether an error from reading a file means that the file is damaged or missing.
// A lack of permissions, memory or file descriptors does not.
func IsDamage(err error) bool {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		const structureNeedsCleaning = syscall.Errno(117) // EUCLEAN, from ext4 and XFS
		return slices.Contains([]syscall.Errno{syscall.ENOENT, syscall.EIO, syscall.EBADMSG, structureNeedsCleaning}, errno)
	}
	malformed := errs.Is(err, errs.Corrupt) || errs.Is(err, errs.LimitExceeded)
	truncated := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	return malformed || truncated || errors.Is(err, os.ErrNotExist)
}

// Update merges the findings of an inspection after a repair attempt (now) into the earlier
// findings. It marks the earlier findings that do not recur as repaired.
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
