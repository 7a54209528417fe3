package iceberg

// The UUID of a table records that the table's directory was empty: its last bytes are a hash of
// the random ones and the directory's name. No object can record that, because Trino requires the
// directory to stay empty after it has staged a table, and may never commit the table. A UUID also
// survives renames, registrations and the commits of older gateways.
//
// The hash has no secret, so it only excludes accidents. Whoever may write in a directory can have
// it purged, as with the catalog's objects, which clients can write through S3.

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"uuid"
)

const (
	uuidBytes = 36
	// uuidHead is the length of the first four groups of a UUID, with the hyphen after them.
	uuidHead = 24
	// ownUUID stands for a table's UUID in the name of its directory. No valid path has it.
	ownUUID = "?"
)

var uuidPattern = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

// IsUUID reports whether s is a UUID with hyphens.
func IsUUID(s string) bool { return uuidPattern.MatchString(s) }

// NewUUID returns a random UUID (RFC 9562, version 4).
func NewUUID() string { return uuid.NewV4().String() }

// NewUUIDIn returns the UUID of a new table whose directory is empty. It has 74 random bits.
func NewUUIDIn(directory string) string { return withHash(NewUUID(), directory) }

// WasEmpty reports whether a directory was empty when the table with the UUID was created in it.
func WasEmpty(directory, uuid string) bool {
	uuid = strings.ToLower(uuid)
	if !IsUUID(uuid) || !IsTableDirectory(directory) {
		return false
	}
	return uuid == withHash(uuid, strings.Replace(directory, uuid, ownUUID, 1))
}

// withHash replaces the last group of a UUID.
func withHash(uuid, directory string) string {
	head := uuid[:uuidHead]
	sum := sha256.Sum256([]byte(head + directory))
	return fmt.Sprintf("%s%x", head, sum[:6])
}
