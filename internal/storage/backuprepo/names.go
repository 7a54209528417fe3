package backuprepo

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// The folders of a repository.
const (
	keysFolder      = "keys"
	headsFolder     = "heads"
	manifestsFolder = "manifests"
	progressFolder  = "progress" // manifests without a database, of a backup that is not finished
	catalogFolder   = "catalog"
	metadataFolder  = "metadata"
	packsFolder     = "packs"
	probesFolder    = "probes" // short-lived files that test the target
)

var keyNames = [...]string{keysFolder + "/1", keysFolder + "/2"}

func headName(number uint64) string { return fmt.Sprintf("%s/%010d", headsFolder, number) }

// newName returns an unused name for a file of the head with the given number.
func newName(folder string, number uint64) string {
	var random [8]byte
	rand.Read(random[:]) // never fails
	id := hex.EncodeToString(random[:])
	switch folder {
	case packsFolder: // spread over 256 folders
		folder += "/" + id[:2]
	case manifestsFolder: // short, because people type it
		id = id[:8]
	}
	return fmt.Sprintf("%s/%d-%s", folder, number, id)
}

var numbered = regexp.MustCompile(
	`^(?:heads/(\d{10})|(?:manifests|progress|catalog|metadata|probes|packs/[0-9a-f]{2})/(\d{1,10})-[0-9a-f]{8,16})(?:\.\w{8}\.tmp)?$`)

// numberOf returns the number in the name of a file or of its temporary file. It returns 0 for key
// files, and for files that minikv has not written.
func numberOf(name string) uint64 {
	m := numbered.FindStringSubmatch(name)
	if m == nil {
		return 0
	}
	number, _ := strconv.ParseUint(m[1]+m[2], 10, 64) // the pattern admits only valid numbers
	return number
}

// isIn reports whether name is that of a complete, numbered file in a folder.
func isIn(folder, name string) bool {
	return strings.HasPrefix(name, folder+"/") && !strings.HasSuffix(name, ".tmp") && numberOf(name) > 0
}
