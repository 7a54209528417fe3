// Package backuprepo implements the backup repository: encrypted files that are written once, in a
// directory or an S3 bucket. It knows blobs and the files of a database, but not what they mean.
// Package internal/node/backups connects it to a store, and docs/format.md describes the files.
//
// [Init] creates a [Repository], and [Open] opens one. [Repository.State] finds its backups, and a
// [Writer] adds one. Begin with documents.go, and then read commit.go.
//
// The package keeps invariant I36, that no crash, clock or second writer deletes a file of a
// retained backup, by these rules:
//
//   - R1: A writer that has read head N numbers its files N+1, and gives them random names.
//   - R2: Head N+1 reaches only files that head N reaches, and files numbered N+1.
//   - R3: A manifest is written after all its files are durable, and a head after its manifests.
//   - R4: A head is created exclusively. Its name may have been used and deleted long ago, so it
//     counts only if a later listing shows it as the highest.
//   - R5: The writer of a head that counts deletes only files up to that number which the head does
//     not reach. By R2, no later head reaches them. If it cannot read a manifest, it deletes none.
package backuprepo
