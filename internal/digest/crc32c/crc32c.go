// Package crc32c computes CRC-32C checksums (Castagnoli; RFC 3720, appendix B.4) with one shared
// table. It wraps hash/crc32, because a faster implementation with wider registers does not speed
// up a GET or PUT measurably.
package crc32c

import (
	"hash"
	"hash/crc32"
)

var table = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC-32C of p.
func Checksum(p []byte) uint32 { return crc32.Checksum(p, table) }

// New returns a hash that computes CRC-32C.
func New() hash.Hash32 { return crc32.New(table) }

// Update returns the result of adding the bytes of p to the checksum crc.
func Update(crc uint32, p []byte) uint32 { return crc32.Update(crc, table, p) }
