package meta

// RebaseEpochs was the minimum distance between the epoch of a backup and the first epoch of the
// cluster restored from it.
//
// Deprecated: [Rebase] derives the first epoch from the time.
const RebaseEpochs = 1 << 16
