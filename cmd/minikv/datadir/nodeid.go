package datadir

import (
	"crypto/rand"

	"minikv/internal/errs"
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
	if id != nil || err != nil {
		return id, err
	}
	id = make([]byte, nodeIDBytes)
	rand.Read(id) // never fails
	return id, errs.Wrap(op, d.writeHex(nodeIDName, id))
}

func (d *Dir) storedNodeID() ([]byte, error) {
	return d.readHex("datadir.NodeID", nodeIDName, nodeIDBytes, "remove it to generate a new node ID")
}
