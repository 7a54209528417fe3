package ops

// ChangeGroupsRequest asks for a page of the recent deletions and overwrites in a bucket.
type ChangeGroupsRequest struct {
	Bucket string `json:"bucket"`           // name of the bucket, which may be deleted
	Prefix string `json:"prefix,omitempty"` // only keys with this prefix
	Token  string `json:"token,omitempty"`  // value of the field next in the previous page
}

// ChangeGroupsAnswer is a page of the groups of changes.
type ChangeGroupsAnswer struct {
	Groups []ChangeGroup `json:"groups"`           // the groups, newest first; never null, but may be empty before the last page
	Hidden bool          `json:"hidden,omitempty"` // whether a policy denies the caller some keys, whose changes are left out
	Next   string        `json:"next,omitempty"`   // token for older changes; absent on the last page
}

// ChangeGroup is the deletions and overwrites that one caller made without a pause of more than 10
// seconds.
type ChangeGroup struct {
	ID          string   `json:"id"`                   // selects the group in a restore with the same bucket and prefix as this request
	Before      string   `json:"before"`               // the moment just before the first change
	FirstMs     int64    `json:"first_ms"`             // time of the first change
	LastMs      int64    `json:"last_ms"`              // time of the last change
	AccessKey   string   `json:"access_key,omitempty"` // the caller's access key; absent for lifecycle rules, TTLs and anonymous requests
	User        string   `json:"user,omitempty"`       // the caller's user or role, as NAME:ACCOUNT
	Lifecycle   bool     `json:"lifecycle,omitempty"`  // whether lifecycle rules made the changes
	Deleted     uint64   `json:"deleted"`              // number of objects that were deleted or renamed
	Overwritten uint64   `json:"overwritten"`          // number of objects that were overwritten
	Versions    uint64   `json:"versions"`             // number of versions that were removed
	Amended     uint64   `json:"amended"`              // number of changes of tags and ACLs
	Bytes       uint64   `json:"bytes"`                // size of the deleted and overwritten objects and the removed versions
	Prefix      string   `json:"prefix,omitempty"`     // the longest prefix that all keys share
	Keys        []string `json:"keys"`                 // the first three keys
	Partial     bool     `json:"partial,omitempty"`    // whether the caller's changes may continue as a group of the next page
}

// UndoMarkRequest names the keys that the caller is about to change.
type UndoMarkRequest struct {
	Bucket   string   `json:"bucket"`             // name of the bucket
	Keys     []string `json:"keys,omitempty"`     // whole keys; without keys and prefixes, the whole bucket
	Prefixes []string `json:"prefixes,omitempty"` // prefixes of keys
	KeepNew  bool     `json:"keep_new,omitempty"` // whether the restore will not have to delete objects
}

// Restore returns the request, without its moments, that reverts the caller's changes of the keys.
func (q *UndoMarkRequest) Restore() *RestoreRequest {
	return &RestoreRequest{Bucket: q.Bucket, Keys: q.Keys, Prefixes: q.Prefixes, KeepNew: q.KeepNew, Own: true}
}

// Check applies the rules of a restore to the keys and prefixes.
func (q *UndoMarkRequest) Check() error { return q.Restore().checkNarrowed() }

// UndoMarkAnswer is the present as a moment.
type UndoMarkAnswer struct {
	Moment  string `json:"moment"`  // follows all acknowledged changes; for the fields to and until of a restore
	Seconds uint32 `json:"seconds"` // the bucket's soft delete period
}
