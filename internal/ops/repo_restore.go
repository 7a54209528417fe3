package ops

// RepoRestoreRequest selects objects of a backup, and where they go.
type RepoRestoreRequest struct {
	Backup string `json:"backup,omitempty"` // ID of the backup; if absent, the newest one
	Bucket string `json:"bucket"`           // the bucket in the backup
	// The object or, if there is none or the key ends with a slash, the folder; if absent, all.
	Key string `json:"key,omitempty"`

	ToBucket string `json:"to_bucket,omitempty"` // the bucket to write to; if absent, objects return to their own keys
	ToKey    string `json:"to_key,omitempty"`    // the folder to write to, or for one object its key, unless that ends with a slash

	AllAccounts bool `json:"all_accounts,omitempty"` // allow the bucket of another account than root's
	Overwrite   bool `json:"overwrite,omitempty"`    // replace objects that differ; without it, nothing is written if there are any
	DryRun      bool `json:"dry_run,omitempty"`      // only report what would be written
}

// RepoRestored is an object that was restored, or that could not be.
type RepoRestored struct {
	Source   string `json:"source"`             // BUCKET/KEY in the backup
	Target   string `json:"target"`             // BUCKET/KEY in the store
	Size     uint64 `json:"size"`               // in bytes
	Replaces bool   `json:"replaces,omitempty"` // whether the target has another object
	Private  bool   `json:"private,omitempty"`  // whether it had an ACL, which the copy does not get
	DryRun   bool   `json:"dry_run,omitempty"`  // whether nothing was written
	Error    string `json:"error,omitempty"`    // why it was not restored
}

// RepoRestoreAnswer has the totals of a restore of objects.
type RepoRestoreAnswer struct {
	Backup    RepoBackupInfo `json:"backup"`            // the backup that was read
	Restored  uint64         `json:"restored"`          // number of objects that were written, or would be
	Bytes     uint64         `json:"bytes"`             // their total size
	Unchanged uint64         `json:"unchanged"`         // number of objects that the target already had
	Failed    uint64         `json:"failed"`            // number of objects that could not be restored
	DryRun    bool           `json:"dry_run,omitempty"` // whether nothing was written
	// Whether the key names an object, and the backup also has a folder of that name, which was left.
	FolderLeft bool `json:"folder_left,omitempty"`
	// Without `overwrite`, the number of objects in the way. If it is not 0, nothing was written.
	Conflicts uint64 `json:"conflicts,omitempty"`
}
