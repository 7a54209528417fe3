package meta

import (
	"minikv/internal/metacmd"
	"minikv/proto/metapb"
)

// RebaseEpochs was the minimum distance between the epoch of a backup and the first epoch of the
// cluster restored from it.
//
// Deprecated: [Rebase] derives the first epoch from the time.
const RebaseEpochs = 1 << 16

// Weight estimates how many large rows a command can write, regardless of the command's own size.
//
// Deprecated: The weight is a column of the table in internal/metacmd.
func Weight(c *metapb.Command) int { return metacmd.Of(c).Weight }

// NeedsCheck reports whether a command can exceed a limit that Apply enforces only from
// object.LevelLimits on.
//
// Deprecated: This is a column of the table in internal/metacmd.
func NeedsCheck(c *metapb.Command) bool { return metacmd.Of(c).NeedsCheck }
