// Package payload is the gateway's data path. It hashes request bodies, splits them into blobs and
// prepares each blob on a write quorum of volumes, and it reads byte ranges back from any intact
// replica.
//
// The main type is Store. Store.Write (write.go) stores a body and returns a Write, and
// Store.NewReader (reader.go) returns a Reader; begin with those two functions. A Budget limits the
// memory of both.
//
// The package makes these guarantees, which comments and tests cite by number:
//
//   - P1: A blob counts as written when a majority (rf/2+1) of its shard's volumes have confirmed
//     it. With the fsync policy "always", they must have synced it. A volume that lagged, failed or
//     responded late is not listed as having the blob.
//   - P2: Every Write has a new run base. A counter is never used for two different contents.
//   - P3: An abort reaches a volume only for blobs that no proposal references. The caller
//     guarantees this when it calls Write.Abort.
//   - P4: A Reader returns exactly the requested bytes, each verified by the volume, or an error.
//     It never returns fewer bytes without an error.
//   - P5: The memory for bodies stays within the Budget. An upload holds as much as its client has
//     sent, rounded up to a chunk, and at most blobsInFlight+1 blobs. Readers have a separate
//     budget of half the size, and each holds aheadMax+1 buffers of about 1 MiB, or about
//     farBytesMax over slow links while memory is plentiful. The bodies of a WriteMany belong to its
//     caller, which limits them. Documents (see Held) have another budget of half the size.
//   - P6: One account's requests cannot starve other accounts of memory. The last quarter of the
//     budget (for readers, the last eighth) is reserved for accounts that hold no more than a fair
//     share, and waiting accounts are served round-robin. Bodies of at most 64 KiB have an
//     additional sixteenth of the budget in each direction. While any request waits for memory,
//     uploads and reads whose clients have stalled (less than 64 KiB in 5 s) are interrupted.
//   - P7: With several volumes, a call to a volume that hangs blocks no request. The call keeps its
//     buffer, which is never reused, and the bytes are returned to the budget.
//   - P8: A stripe counts as written when all its pieces are confirmed. Otherwise the blob is
//     written as replicas. Reconstructed bytes are verified against the writer's checksums.
//   - P9: The majority of P1 includes two zones, or otherwise two nodes, if the shard has them.
//     Only new data is accepted without the second, after its replicas there have failed, or have
//     made no progress for 3 s. Blobs prefer the shards that can reach it (spread.go). If only a
//     lack of space keeps all shards from it, the write is refused (full_zone.go).
//   - P10: The calls to replicas outside the quorum outlive their write. They hold at most a quarter
//     of the budget for uploads, and are dropped when an upload waits for memory (late.go).
//   - P11: While memory is in demand, a slow client holds one small buffer. A slow upload waits in
//     the spool for the rest of its blob (intake.go), and so do large documents (document.go). The
//     spool is encrypted and authenticated with keys in memory. If it is absent, full or failing, the
//     data stays in memory under P5 and P6.
//
// A body is compressed, split into blobs, encrypted and erasure-coded, in that order. A blob's
// parity counts as part of its memory. Compression, decompression and the reconstruction of pieces
// each have their own budget. A request that holds memory from one of these three never waits for
// more from the same one.
//
// # Why uploads cannot deadlock on the budget
//
// An upload acquires memory chunk by chunk while it fills a blob. It releases the blob's chunks
// when the blob is hashed and its last prepare has returned. Neither step needs more memory, and
// a prepare ends after VolumeTimeout without progress. Memory can therefore be stuck only in blobs
// that are being filled.
//
// A part of the budget as large as one blob, the reserve, belongs to one such blob at a time. When
// the rest of the budget is used up, the first waiter in the queue becomes the reserve's owner
// until its blob is full. The reserve covers all that the owner can need, so the owner never waits
// for memory again before that blob is prepared. It waits only for its client, whose idle time the
// HTTP server limits. Thus, while any upload waits, one upload is making progress, and the memory
// that it releases goes to the next waiter. The queue serves the oldest blob of an account first,
// and the accounts round-robin. The reserve ignores fair shares. A request that waits longer than
// BudgetWait gets errs.SlowDown, which limits the wait behind many slow clients. It waits on while
// slow links deliver blobs.
//
// A reader waits for its first buffer while it holds no memory, and takes more buffers only if they
// are free.
package payload
