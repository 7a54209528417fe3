package rest

import (
	"slices"

	"minikv/gateway/objects"
	"minikv/internal/object"
)

// dropsSlashes reads whether the request's bucket drops leading slashes.
func (c *call) dropsSlashes() (bool, error) {
	store := c.s.objects.Load()
	if store == nil {
		return false, nil
	}
	return store.DropsSlashes(c.ctx(), c.bucketName())
}

// resolveKey replaces the key in the request's path with the stored key that it means.
func (c *call) resolveKey() error {
	if !object.HasLeadingSlash(c.key) {
		return nil
	}
	drops, err := c.dropsSlashes()
	if drops {
		c.key = object.DropLeadingSlashes(c.key)
	}
	return err
}

// resolveBatch does the same for all keys of a batch.
func (c *call) resolveBatch(ops []objects.BatchOp) error {
	hasSlash := func(op objects.BatchOp) bool {
		return object.HasLeadingSlash(op.Key) || object.HasLeadingSlash(op.From)
	}
	if !slices.ContainsFunc(ops, hasSlash) {
		return nil
	}
	drops, err := c.dropsSlashes()
	if err != nil || !drops {
		return err
	}
	for i := range ops {
		ops[i].Key = object.DropLeadingSlashes(ops[i].Key)
		ops[i].From = object.DropLeadingSlashes(ops[i].From)
	}
	return nil
}
