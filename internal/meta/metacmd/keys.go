package metacmd

import "minikv/proto/metapb"

// keys refers to the keys that a command writes. It shares the command's own fields, so that a row
// needs no allocation.
type keys struct {
	key    string
	hasKey bool // the key of a refused command can be empty
	copied bool // key gets its data from another object
	list   []string
	batch  []*metapb.BatchOp
}

func writes(key string) keys { return keys{key: key, hasKey: true} }

func copiesTo(key string) keys { return keys{key: key, hasKey: true, copied: true} }

// WriteTargets returns, as BUCKET/KEY, the objects that a client's command writes. The keys of
// DeleteObjects, CreateUpload and PutPart are not among them.
func (r Row) WriteTargets() (targets []string) {
	if r.keys.hasKey {
		targets = append(targets, r.target(r.keys.key))
	}
	for _, key := range r.keys.list {
		targets = append(targets, r.target(key))
	}
	for _, op := range r.keys.batch {
		if isWrite(op) {
			targets = append(targets, r.target(op.GetKey()))
		}
	}
	return targets
}

// CopyTargets returns, as BUCKET/KEY, the objects that the command copies or moves data to.
func (r Row) CopyTargets() (targets []string) {
	if r.keys.copied {
		targets = append(targets, r.target(r.keys.key))
	}
	for _, op := range r.keys.batch {
		if op.GetMove() != nil {
			targets = append(targets, r.target(op.GetKey()))
		}
	}
	return targets
}

func (r Row) target(key string) string { return r.Bucket.GetName() + "/" + key }
