package ops

import (
	"fmt"
	"strings"
)

// The states of a FolderCopy.
const (
	FolderScanning   = "scanning"
	FolderWaiting    = "waiting"
	FolderCopying    = "copying"
	FolderVerifying  = "verifying"
	FolderNoSpace    = "no-space"
	FolderHeld       = "held"
	FolderChanged    = "changed"
	FolderFailing    = "failing"
	FolderUnreadable = "unreadable"

	FolderMovedSinceBackup = "moved-since-backup"
)

// MovedSinceBackupAdvice is for a restored store that lacks objects which have left MinIO's folder.
const MovedSinceBackupAdvice = "Resuming can delete the only copy of those objects. Restore a later backup, or put the files back; " +
	"to give the objects up, run minikv resume --discard-moved"

// FolderCopy is the state of a bucket whose origin is MinIO's data folder. It names no keys,
// because its readers may not be allowed to list them.
type FolderCopy struct {
	Bucket       string   `json:"bucket"`                  // bucket name
	State        string   `json:"state"`                   // scanning, waiting, copying, verifying, no-space, held (by losses), changed, failing, unreadable or moved-since-backup
	Keys         uint64   `json:"keys"`                    // keys that were left to copy when the server started
	Bytes        uint64   `json:"bytes"`                   // size of their versions
	CopiedKeys   uint64   `json:"copied_keys"`             // keys that were copied since
	CopiedBytes  uint64   `json:"copied_bytes"`            // size of their versions
	MissingBytes uint64   `json:"missing_bytes,omitempty"` // disk space that is missing for the rest
	FolderBytes  uint64   `json:"folder_bytes,omitempty"`  // estimated disk space of the bucket's files in the folder
	Move         bool     `json:"move,omitempty"`          // whether takeover.move is set
	MovePending  bool     `json:"move_pending,omitempty"`  // whether that move has yet to begin
	Losses       []string `json:"losses,omitempty"`        // the losses that were found so far, and are not accepted
	Error        string   `json:"error,omitempty"`         // why the folder is unreadable, or counts as moved
}

// Text describes the state, and what the operator can do about it.
func (c FolderCopy) Text() string {
	text := "bucket " + c.Bucket + " is served from MinIO's folder"
	switch c.State {
	case FolderScanning:
		return text + ", which is being scanned"
	case FolderWaiting:
		return fmt.Sprintf("%s; %s wait to be copied", text, BytesText(c.Bytes-min(c.Bytes, c.CopiedBytes)))
	case FolderCopying:
		return fmt.Sprintf("%s; %d of %d keys (%s of %s) are copied", text, c.CopiedKeys, c.Keys, BytesText(c.CopiedBytes), BytesText(c.Bytes))
	case FolderVerifying:
		return text + " until its copies are read back"
	case FolderNoSpace:
		return text + ", because " + c.spaceText()
	case FolderHeld:
		return fmt.Sprintf("%s until you run minikv origin end %s with --accept-loss; all else is copied", text, c.Bucket)
	case FolderChanged:
		return fmt.Sprintf("%s, which MinIO has used since, or which was moved. Changes of keys that are already copied do not show. "+
			"Stop MinIO, and run minikv origin update, or do without them with minikv origin copy %s --accept-loss changes", text, c.Bucket)
	case FolderMovedSinceBackup:
		return fmt.Sprintf("the restored %s, but %s. %s", text, c.Error, MovedSinceBackupAdvice)
	case FolderUnreadable:
		return fmt.Sprintf("%s, which cannot be read, so listings and uncopied keys get 503: %s", text, c.Error)
	}
	return fmt.Sprintf("%s, and its copy fails: see the log, or run minikv origin copy %s", text, c.Bucket)
}

func (c FolderCopy) spaceText() string {
	if c.MovePending {
		return fmt.Sprintf("its copy needs %s more disk space, and the move has not begun: minikv status says why", BytesText(c.MissingBytes))
	}
	if c.Move {
		return fmt.Sprintf("its move needs %s more disk space. Enlarge the volume, delete objects, or lower volume.reserve and ballast.size; "+
			"minikv origin copy %s names the keys that do not fit",
			BytesText(c.MissingBytes), c.Bucket)
	}
	return fmt.Sprintf("its copy needs %s more disk space. Deletes free none of the %s of MinIO's files, so writes will fill the volume. "+
		"Enlarge it, or move the files with the setting takeover.move, or in stages with minikv origin copy %s. A move ends the way back to MinIO",
		BytesText(c.MissingBytes), BytesText(c.FolderBytes), c.Bucket)
}

// Problems returns what makes the store degraded.
func (c FolderCopy) Problems() (all []Problem) {
	kinds := map[string]ProblemKind{
		FolderNoSpace:    ProblemOriginSpace,
		FolderChanged:    ProblemOriginChanged,
		FolderFailing:    ProblemOriginFailing,
		FolderUnreadable: ProblemOriginFailing,

		FolderMovedSinceBackup: ProblemMovedSinceBackup,
	}
	if kind, bad := kinds[c.State]; bad {
		all = append(all, Problem{Code: kind.Code, Health: kind.Health, Message: c.Text()})
	}
	if len(c.Losses) > 0 {
		all = append(all, Problem{Code: ProblemOriginLosses.Code, Health: Degraded, Message: fmt.Sprintf(
			"bucket %s cannot be copied completely from MinIO's folder; minikv origin copy %[1]s names what is affected. "+
				"To do without it, run minikv origin end %[1]s --accept-loss %s", c.Bucket, strings.Join(c.Losses, ","))})
	}
	return all
}

// The kinds of an OriginFinding, besides the names of losses.
const (
	FoundFailure   = "failed"
	FoundNote      = "note"
	FoundRemovable = "removable"
	FoundNoSpace   = "no-space"

	FoundNew     = "new"
	FoundChanged = "changed"
	FoundKept    = "kept"
)

// OriginFinding is something that a copy from MinIO's folder has found.
type OriginFinding struct {
	Kind string `json:"kind"`           // failed, note, removable, no-space, or the name of a loss; in an update new, changed or kept
	Name string `json:"name"`           // the key, or for removable the path on the server that minikv no longer needs
	Text string `json:"text,omitempty"` // the cause
}
