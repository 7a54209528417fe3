package rest

import (
	"path"
	"strings"
)

// LogAccess implements request.Handler.
func (c *call) LogAccess() {
	if c.Terms.Logging.Bucket == "" || c.s.cfg.accessLog == nil {
		return
	}
	e := c.AccessEntry()
	of := "OBJECT"
	if e.Key == "" {
		of = strings.ToUpper(path.Base(c.HTTP.URL.Path))
	}
	e.Operation = "REST." + c.HTTP.Method + "." + of
	c.s.cfg.accessLog.Add(c.Terms.Logging, &e)
}
