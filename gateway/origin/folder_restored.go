package origin

// A backup from before the end of a move expects files in MinIO's folder that are gone. The only
// copy of their data is on the volumes, where the restored metadata does not know it. Until the
// operator decides, such a bucket keeps its origin and its inventory, which are the evidence.

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// ErrStorePaused is the result of MovePaused between a restore and minikv resume.
var ErrStorePaused = errs.E("", errs.Conflict, "the store was restored, and is paused until you run minikv resume --yes")

// isPaused reports whether the store may be paused after a restore. Such a pause never begins while
// the process runs, but the cached layout can miss its end.
func (s *Store) isPaused(ctx context.Context) bool {
	if cached := s.Layout().GetCluster(); cached != nil && !cached.Keep {
		return false
	}
	l, err := metaquery.Layout(object.WithCaller(ctx, nil), s.Metadata.Read)
	return err != nil || l.GetCluster().GetKeep()
}

// CheckResume returns errs.Conflict if the end of the pause after a restore may delete the only
// copy of objects from MinIO's folder.
func (s *Store) CheckResume(ctx context.Context) error {
	if !s.isPaused(ctx) {
		return nil
	}
	all, err := s.folderBuckets(ctx)
	if err != nil {
		return err
	}
	for _, f := range all {
		if err := f.checkNotMovedSinceBackup(ctx); err != nil {
			return err
		}
	}
	return s.CheckBackupKnowsMove(ctx)
}

// markedDocument has the result of isMarked, so that a backup shows whether it precedes the move.
const markedDocument = "minio-marked"

// ErrMovedSinceBackup also covers what the backup has no trace of, such as MinIO's later writes.
var ErrMovedSinceBackup = errs.E("origin", errs.Conflict,
	"MinIO's files have been moved since the backup, which may lack some of their objects. %s", ops.MovedSinceBackupAdvice)

// recordMark brings markedDocument up to date, unless it is the evidence of a paused store.
func (s *Store) recordMark(ctx context.Context) error {
	if s.isPaused(ctx) {
		return ErrStorePaused
	}
	if m := s.mover(); m != nil {
		m.marking.Lock()
		defer m.marking.Unlock()
	}
	from, _ := s.folder.deployment() // The status reports an unreadable folder.
	if from == nil {
		return nil
	}
	ctx = object.WithCaller(ctx, nil)
	marked := strconv.FormatBool(from.IsMoved())
	recorded, err := metadata.StoreDocument(ctx, s.Metadata, markedDocument)
	if err != nil || string(recorded) == marked {
		return err
	}
	return metadata.SetStoreDocument(ctx, s.Metadata, markedDocument, []byte(marked))
}

// CheckBackupKnowsMove returns ErrMovedSinceBackup if the store is paused after the restore of a
// backup from before the move.
func (s *Store) CheckBackupKnowsMove(ctx context.Context) error {
	if !s.isPaused(ctx) || !s.isMarked() {
		return nil
	}
	recorded, err := metadata.StoreDocument(object.WithCaller(ctx, nil), s.Metadata, markedDocument)
	if err != nil || string(recorded) == "true" {
		return err
	}
	if len(recorded) > 0 {
		return ErrMovedSinceBackup
	}
	// A backup of 0.5.0 has no record, and shows only whether MinIO has run since.
	if err := s.CheckFolderUnchanged(ctx); !errors.Is(err, ErrFolderChanged) {
		return err
	}
	return ErrMovedSinceBackup
}

// movedError is the refusal of checkNotMovedSinceBackup.
type movedError struct{ error }

func (e movedError) Unwrap() error { return e.error }

func isMovedSinceBackup(err error) bool { return errors.As(err, new(movedError)) }

func (f *folderBucket) checkNotMovedSinceBackup(ctx context.Context) error {
	if !f.s.isPaused(ctx) {
		return nil
	}
	evidence, err := f.evidenceOfMove(ctx)
	if err != nil || evidence == "" {
		return err
	}
	state := ops.FolderCopy{Bucket: f.row.Name, State: ops.FolderMovedSinceBackup, Error: evidence}
	if f.s.folder != nil {
		f.update(func(c *ops.FolderCopy) { c.State, c.Error = state.State, evidence })
	}
	return movedError{errs.E("origin", errs.Conflict, "%s", state.Text())}
}

// evidenceOfMove returns "" if the folder has all keys that the restored store expects there.
func (f *folderBucket) evidenceOfMove(ctx context.Context) (string, error) {
	if cause := f.checkReadable(f.row.Name); cause != nil {
		return f.describeUnreadable(cause), nil
	}
	missing, err := f.hasMissingKeys(ctx)
	if missing || err != nil {
		return "its files have been moved or deleted since the backup", err
	}
	incomplete, err := f.hasIncompleteKeys(ctx)
	if incomplete || err != nil {
		return "some of its files are incomplete, and may have been moved since the backup", err
	}
	at, err := f.stage(ctx)
	if at == notListed && f.s.isMarked() {
		return "files have been moved out of it, and the backup has no complete list of them", err
	}
	return "", err
}

// hasIncompleteKeys reports whether an uncopied key lacks data that the volumes may have.
func (f *folderBucket) hasIncompleteKeys(ctx context.Context) (found bool, err error) {
	if f.s.Layout().GetCluster().GetRestoredWithData() {
		return false, nil
	}
	err = f.eachAwaited(ctx, func(key string) error {
		if found {
			return nil
		}
		k, err := f.lookup(key)
		if err == nil && k.Exists() {
			found, err = k.IsIncomplete()
		}
		return err
	})
	return found, err
}

func (f *folderBucket) describeUnreadable(cause error) string {
	if f.s.Layout().GetCluster().GetRestoredWithData() { // Its volumes have only the backup's data.
		return ""
	}
	return fmt.Sprintf("its files cannot be read (%s), and may have been moved since the backup", errs.Message(cause))
}
