// Package adminops implements the admin operations that need a gateway's object layer: storage
// rules, origins, the settings and workers of buckets, and the verification of object contents.
//
// Begin with [Operations.Handlers], which collects the handlers of each file.
package adminops

import (
	"context"
	"slices"
	"time"

	"minikv/gateway/api/softdelete"
	"minikv/gateway/events/notify"
	"minikv/gateway/objects"
	"minikv/gateway/origin"
	"minikv/internal/ops"
)

// Operations holds the parts of a gateway that its admin operations use.
type Operations struct {
	Objects *objects.Objects
	Origins *origin.Store    // also serves as the client of the metadata
	Root    string           // canonical ID of root's account, which owns buckets created for origins
	Region  string           // region of the buckets that are created for origins
	Now     func() time.Time // the node's clock
	Notify  *notify.Service  // checks the notification rules that a restore brings back; may be nil
}

// Handlers returns the operations of this package and those of soft delete.
func (g *Operations) Handlers() []ops.Handler {
	return slices.Concat(g.originOps(), g.workerOps(), g.storageOps(), g.bucketOps(),
		[]ops.Handler{ops.Handle(ops.VerifyContents, g.verifyContents)},
		softdelete.Operations(g.Origins, g.Now, softdelete.Targets{Objects: g.Objects, Notify: g.Notify}))
}

// AddNotes adds notes about shortened soft delete periods and unfinished read-through migrations to
// a status response.
func (g *Operations) AddNotes(ctx context.Context, st *ops.StatusAnswer) {
	softdelete.NoteShortened(ctx, g.Origins, g.Now(), st)
	g.noteOrigins(ctx, st)
}
