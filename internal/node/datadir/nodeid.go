package datadir

import (
	"crypto/rand"
	"path/filepath"

	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
)

const (
	nodeIDName  = "node-id"
	nodeIDBytes = 16
)

// NodeID returns the 16 random bytes that identify the data directory, and generates them on the
// first call. A cluster node sends the ID with its name, so that the leader notices a node that
// restarts with a different directory, and two nodes with the same name.
func (d *Dir) NodeID() ([]byte, error) {
	const op = "datadir.NodeID"
	id, err := d.storedNodeID()
	// The file has no checksum, so damage can also appear as errs.Conflict: the copies on several
	// disks disagree and none has a majority.
	damaged := integrity.IsDamage(err) || errs.Is(err, errs.Conflict)
	if id != nil || (err != nil && !damaged) {
		return id, err
	}
	if err != nil { // a new ID is harmless, because it only distinguishes directories
		d.diskOptions.Logf("%s is damaged: this node gets a new id", filepath.Join(d.Path, nodeIDName))
	} else if err := d.mark(joiningName); err != nil { // first, because an ID without a mark is Unrecorded
		return nil, errs.Wrap(op, err)
	}
	id = make([]byte, nodeIDBytes)
	rand.Read(id) // crypto/rand.Read never fails
	return id, errs.Wrap(op, d.writeHex(nodeIDName, id))
}

func (d *Dir) storedNodeID() ([]byte, error) {
	return d.readHex("datadir.NodeID", nodeIDName, nodeIDBytes, "remove it to generate a new node ID")
}
