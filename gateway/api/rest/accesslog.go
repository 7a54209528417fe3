package rest

import (
	"net/http"
	"path"
	"strings"

	"minikv/gateway/objects"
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
	for _, a := range c.accessed {
		e.Operation = "BATCH." + a.method + ".OBJECT"
		e.Key, e.Version = a.key, a.version
		e.Status, e.Code = a.status, ""
		e.Sent = 0
		c.s.cfg.accessLog.Add(c.Terms.Logging, &e)
	}
}

// access is what a batch or a range has done to one key.
type access struct {
	method, key, version string
	status               int
}

func (c *call) noteAccess(a access) {
	if c.Terms.Logging.Bucket != "" {
		c.accessed = append(c.accessed, a)
	}
}

// noteBatch notes the keys of a batch that has been applied. A move is a delete and a put.
func (c *call) noteBatch(ops []objects.BatchOp, res *objects.BatchResult) {
	for i, r := range res.GetResults()[:min(len(ops), len(res.GetResults()))] {
		op := &ops[i]
		a := access{http.MethodPut, string(op.Key), op.Version, http.StatusOK}
		switch {
		case op.Get && !r.Found:
			a.method, a.status = http.MethodGet, http.StatusNotFound
		case op.Get:
			a.method = http.MethodGet
		case op.Delete:
			a.method, a.status = http.MethodDelete, http.StatusNoContent
		case op.From != "":
			c.noteAccess(access{http.MethodDelete, string(op.From), "", http.StatusNoContent})
		}
		c.noteAccess(a)
	}
}
