package rest

import (
	"cmp"
	"path"
	"strings"

	"minikv/gateway/accesslog"
)

// AccessLogs sets the log that receives the requests if the API's bucket has access logging
// enabled. It must be called before Start.
//
// Deprecated: Pass Backend.AccessLog to Open.
func (s *Server) AccessLogs(l *accesslog.Log, region string) *Server {
	s.cfg.accessLog, s.cfg.region = l, region
	return s
}

// LogAccess implements request.Handler.
func (c *call) LogAccess() {
	if c.Terms.Logging.Bucket == "" || c.s.cfg.accessLog == nil {
		return
	}
	e := c.AccessEntry()
	e.Region = cmp.Or(c.s.cfg.region, e.Region)
	of := "OBJECT"
	if e.Key == "" {
		of = strings.ToUpper(path.Base(c.HTTP.URL.Path))
	}
	e.Operation = "REST." + c.HTTP.Method + "." + of
	c.s.cfg.accessLog.Add(c.Terms.Logging, &e)
}
