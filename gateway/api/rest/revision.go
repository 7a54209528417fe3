package rest

import (
	"encoding/hex"
	"fmt"
	"net/http"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A revision is the version of an object's row in hexadecimal digits. Unlike a version ID, every
// object has one, and a later write has a greater one.

// ifRevisionParam makes a write conditional on a revision. It is not a header, because the previous
// release refuses an unknown parameter, but would ignore a header.
const ifRevisionParam = "if_revision"

func revisionOf(v object.Versioned) string { return hex.EncodeToString(v.GetVersion()) }

// withRevision adds the condition that the object has a revision to cond, which may be nil.
func withRevision(cond *metapb.Conditions, text string) (*metapb.Conditions, error) {
	revision, err := hex.DecodeString(text)
	if err != nil || len(revision) != object.VersionLen {
		return nil, badRequest("%s is %.80q; a revision has %d hexadecimal digits. To require that the key is missing, use If-None-Match with *.",
			ifRevisionParam, text, 2*object.VersionLen)
	}
	if cond == nil {
		cond = new(metapb.Conditions)
	}
	cond.IfRevision = revision
	return cond, nil
}

// checkRevisionLevel refuses a condition on a revision while a coordinator may not know it.
func (c *call) checkRevisionLevel(cond *metapb.Conditions) error {
	if len(cond.GetIfRevision()) == 0 {
		return nil
	}
	if store := c.s.objects.Load(); store == nil || store.HasLevel(object.LevelIfRevision) {
		return nil
	}
	message := fmt.Sprintf("%s needs format level %d: run minikv format raise.", ifRevisionParam, object.LevelIfRevision)
	return newError(http.StatusNotImplemented, "NotImplemented", message)
}
