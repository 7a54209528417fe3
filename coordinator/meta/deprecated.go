package meta

// RebaseEpochs was the least distance between the epochs of a backup and of a restored cluster.
//
// Deprecated: [Rebase] derives the first epoch from the time.
const RebaseEpochs = 1 << 16
