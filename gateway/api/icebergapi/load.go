package icebergapi

import (
	"cmp"
)

func (c *call) exists() (any, error) {
	return c.attempt(func() (any, error) {
		_, err := c.find()
		return nil, err
	})
}

func (c *call) load() (any, error) {
	snapshots := cmp.Or(c.query.Get("snapshots"), "all")
	if snapshots != "all" && snapshots != "refs" {
		return nil, badRequest("The parameter snapshots is all or refs, not %q.", snapshots)
	}
	return c.attempt(func() (any, error) {
		t, err := c.find()
		if err != nil {
			return nil, err
		}
		if err := c.readMetadata(t); err != nil {
			return nil, err
		}
		if snapshots == "refs" {
			return c.describe(t.entry.Metadata, t.meta.JSONOfRefs()), nil
		}
		return c.describe(t.entry.Metadata, t.meta.JSON()), nil
	})
}
