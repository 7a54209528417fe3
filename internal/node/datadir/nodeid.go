package datadir

import (
	"crypto/rand"
	"path/filepath"

	"minikv/internal/errs"
	"minikv/internal/integrity"
)

const (
	nodeIDName  = "node-id"
	nodeIDBytes = 16
)

// NodeID is 16 random bytes that name the directory; they are drawn at the first call. A node of a
// cluster tells them with its name, so that one that comes back with another directory, and two of
// one name, are noticed.
func (d *Dir) NodeID() ([]byte, error) {
	const op = "datadir.NodeID"
	id, err := d.storedNodeID()
	// The file has no checksum, so damage can also show as copies without a majority.
	if id != nil || err != nil && !integrity.IsDamage(err) && !errs.Is(err, errs.Conflict) {
		return id, err
	}
	if err != nil { // the id only tells this directory from others
		d.diskOptions.Logf("%s is damaged: this node gets a new id", filepath.Join(d.Path, nodeIDName))
	}
	id = make([]byte, nodeIDBytes)
	rand.Read(id) // never fails
	return id, errs.Wrap(op, d.writeHex(nodeIDName, id))
}

func (d *Dir) storedNodeID() ([]byte, error) {
	return d.readHex("datadir.NodeID", nodeIDName, nodeIDBytes, "remove it to generate a new node ID")
}
