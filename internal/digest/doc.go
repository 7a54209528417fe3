// Package digest computes the checksums and ETags of S3. Hasher (hasher.go) computes several
// digests of a body in one pass, while the data is in the CPU cache. Checksum and ETag are the
// results, and Joiner and ETagJoiner combine those of the parts of a multipart upload. Begin
// reading at Hasher.
//
// The package is pure and deterministic, so the coordinator's state machine can use it too.
//
// Invariants:
//
//   - D1: The numbers of algorithms and types are part of stored formats, and are never changed or
//     reused.
//   - D2: Combine(crc(a), crc(b), len(b)) = crc(a+b) for every CRC in this package.
//   - D3: A composite digest is the digest of the concatenated digests of the parts, in order.
//   - D4: A Hasher allocates nothing for each block. A pooled Hasher also allocates nothing for
//     each stream, except for the background work of Feed, and for SHA512 and the XXHASH
//     algorithms.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/checking-object-integrity.html
package digest
