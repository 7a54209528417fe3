package datadir

import (
	"encoding/hex"
	"path/filepath"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// readHex reads a file that holds size bytes in hexadecimal. It returns nil if the file does not
// exist. If the file is damaged, the error's message includes remedy.
func (d *Dir) readHex(op, name string, size int, remedy string) ([]byte, error) {
	path := filepath.Join(d.Path, name)
	text, err := d.read(name)
	if vfs.IsNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	b, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil || len(b) != size {
		return nil, errs.E(op, errs.Corrupt, "%s is damaged: %s", path, remedy)
	}
	return b, nil
}

func (d *Dir) writeHex(name string, b []byte) error {
	return d.write(name, []byte(hex.EncodeToString(b)+"\n"))
}
