package ops

import "time"

// Backup streams a backup of the metadata, in the format of package coordinator/backupfile.
var Backup = newOp[None, None](Spec{
	Name: "backup", Kind: Bytes, Timeout: 24 * time.Hour,
	Description: "Streams a backup of the metadata, which `minikv restore` reads.",
})

// Resume ends the pause that follows a restore.
var Resume = newOp[ResumeRequest, ResumeAnswer](Spec{
	Name: "resume", Kind: Do, ChangesLayout: true, Timeout: JobMax,
	Description: "Resumes expiration and garbage collection, which are paused after a restore.",
})

// ResumeRequest lets objects expire and volumes delete unreferenced blobs again.
type ResumeRequest struct {
	KeepUnreferenced bool `json:"keep_unreferenced,omitempty"` // resume only expiration, and keep unreferenced blobs
	DiscardMoved     bool `json:"discard_moved,omitempty"`     // resume although objects have left MinIO's folder since the backup
}

// ResumeAnswer reports what is still paused.
type ResumeAnswer struct {
	CollectionPaused bool `json:"collection_paused"` // whether unreferenced blobs are still kept
}
