package command

import (
	"fmt"
	"path/filepath"
	"time"

	"minikv/coordinator"
	minioenv "minikv/internal/minio/minioenv"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
)

// warnOfMinIOFolder says what has become of the files that a backup expects in MinIO's folder. Only
// a store inside a drive shows where that folder is, and only its server can compare the keys.
func warnOfMinIOFolder(e *env, r *coordinator.Restored, data string, made time.Time) {
	if r.FolderBuckets.Count == 0 {
		warnOfLaterMove(e, driveAround(data), made)
		return
	}
	const seeStatus = "Start minio server on the drives: minikv status then says whether files are missing"
	text := "They are unreadable if MinIO's files have been moved or deleted since the backup. " + seeStatus
	if drive := driveAround(data); drive != "" {
		switch began := miniofolder.MoveBegan(drive); {
		case began.IsZero():
			text = "Keep those files. " + seeStatus
		case !made.IsZero() && began.After(made):
			text = "MinIO's files have been moved since the backup, so those objects are unreadable. " + ops.MovedSinceBackupAdvice
		default:
			text = "A move has begun, and what it has moved since the backup is unreadable. " + seeStatus
		}
	}
	fmt.Fprintf(e.err, "minikv: the backup lacks the objects that were still in MinIO's folder (buckets: %s). %s.\n", namesText(r.FolderBuckets), text)
}

// warnOfLaterMove is for a backup that expects no files. MinIO may have written more after it.
func warnOfLaterMove(e *env, drive string, made time.Time) {
	if drive == "" || made.IsZero() || !miniofolder.MoveBegan(drive).After(made) {
		return
	}
	fmt.Fprintf(e.err, "minikv: MinIO's files have been moved since the backup, which may lack some of their objects. %s.\n", ops.MovedSinceBackupAdvice)
}

// driveAround returns the drive of MinIO that has its store in data, or "".
func driveAround(data string) string {
	data, err := filepath.Abs(data)
	if err != nil || filepath.Base(data) != minioenv.StoreDir || !miniofolder.IsDrive(filepath.Dir(data)) {
		return ""
	}
	return filepath.Dir(data)
}
