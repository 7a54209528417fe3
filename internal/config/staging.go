package config

import (
	"strings"

	"minikv/internal/object"
)

// inlineAuto is the automatic value of inline.max while staging is on. Moving a smaller object to
// volumes would save little, because the rows that describe its blob take more than 100 bytes of
// metadata.
const inlineAuto = 512

func setInlineMax(c *Config, s string) (err error) {
	if c.InlineMax, c.InlineAuto = 0, strings.EqualFold(s, "auto"); !c.InlineAuto {
		c.InlineMax, err = smallSizeIn(0, object.InlineMax)(s)
	}
	return err
}

// Stages reports whether staging is on. An explicit inline.max of 0 keeps all object data out of
// the metadata.
func (c *Config) Stages() bool {
	if c.StagingMode == "auto" {
		return c.InlineAuto || c.InlineMax > 0
	}
	return c.StagingMode == "on"
}

// InlineMaxWhileStaging returns the value of inline.max for a store in which staging is on.
func (c *Config) InlineMaxWhileStaging() int {
	if c.InlineAuto {
		return inlineAuto
	}
	return c.InlineMax
}
