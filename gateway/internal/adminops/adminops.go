// Package adminops implements the admin operations that work through a gateway's object layer:
// storage rules, origins, the workers of buckets, and the verification of contents.
package adminops

import (
	"context"
	"slices"
	"time"

	"minikv/gateway/internal/softdelete"
	"minikv/gateway/objects"
	"minikv/gateway/origin"
	"minikv/internal/ops"
)

// Operations has the parts of a gateway that its admin operations use.
type Operations struct {
	Objects *objects.Objects
	Origins *origin.Store    // also the metadata
	Root    string           // the canonical ID that owns the buckets which are created for origins
	Region  string           // of those buckets
	Now     func() time.Time // the node's clock
}

// Handlers returns the operations of this package and those of soft delete.
func (g *Operations) Handlers() []ops.Handler {
	return slices.Concat(g.originOps(), g.workerOps(), g.storageOps(), []ops.Handler{ops.VerifyContents.Handle(g.verifyContents)},
		softdelete.Operations(g.Origins, g.Now))
}

// AddNotes adds to a status what those features have to report.
func (g *Operations) AddNotes(ctx context.Context, st *ops.StatusAnswer) {
	softdelete.NoteShortened(ctx, g.Origins, g.Now(), st)
	g.noteOrigins(ctx, st)
}
