package origin

import (
	"context"
	"strings"
	"time"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// MinIO does not lock its folder, but each start and each PUT changes a time in it. The store keeps
// that time in this document, to notice writes that it would otherwise ignore silently.
const lastWriteDocument = "minio-last-write"

// ErrFolderChanged means that MinIO may have written to its folder since the store took it over.
var ErrFolderChanged = errs.E("origin", errs.Conflict, "MinIO has run on its folder since minikv took it over, or the folder was moved: "+
	"new users and buckets, and changes of what is already copied, do not show until you run minikv origin update "+
	"(see \"Go back to MinIO\" in docs/guides/migrate-from-minio.md)")

// lastWrite returns the time of MinIO's last write, and that of its last write or delete. It
// returns "" if the folder is gone.
func (s *Store) lastWrite() string {
	d, err := s.folder.deployment()
	if err != nil {
		return ""
	}
	last, known := d.LastWrite()
	if !known {
		return ""
	}
	return last.Format(time.RFC3339Nano) + " " + d.LastActivity().Format(time.RFC3339Nano)
}

// CheckFolderUnchanged returns ErrFolderChanged if MinIO's folder has changed since the last call
// of AcceptFolderChanges.
func (s *Store) CheckFolderUnchanged(ctx context.Context) error {
	last := s.lastWrite()
	if last == "" {
		return nil
	}
	accepted, err := metadata.StoreDocument(object.WithCaller(ctx, nil), s.Metadata, lastWriteDocument)
	withoutDeletes, _, _ := strings.Cut(last, " ") // as it was accepted at a lower format level
	if err == nil && string(accepted) != last && string(accepted) != withoutDeletes {
		return ErrFolderChanged
	}
	return err
}

// AcceptFolderChanges records the present state of MinIO's folder as the expected one.
func (s *Store) AcceptFolderChanges(ctx context.Context) error {
	if err := s.CheckFolderUnchanged(ctx); err != ErrFolderChanged {
		return err
	}
	return s.acceptLastWrite(ctx, s.lastWrite())
}

func (s *Store) acceptLastWrite(ctx context.Context, last string) error {
	if err := s.CheckBackupKnowsMove(ctx); err != nil { // The old time may be the only evidence.
		return err
	}
	return metadata.SetStoreDocument(object.WithCaller(ctx, nil), s.Metadata, lastWriteDocument, []byte(last))
}
