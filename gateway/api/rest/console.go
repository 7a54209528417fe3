package rest

import (
	"net/http"
	"strings"

	"minikv/gateway/server/request"
)

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

// withConsole wraps api so that Config.Console serves the paths under /console/. A browser that
// opens / or /console is redirected there.
func (s *Server) withConsole(api http.Handler) http.Handler {
	if s.cfg.Console == nil {
		return api
	}
	redirect := s.bind("index", func(c *call) error {
		c.w.Header()["Location"] = []string{"console/"} // relative, in case a proxy adds a path prefix
		c.w.Header()["Cache-Control"] = []string{"no-store"}
		c.w.WriteHeader(http.StatusFound)
		return nil
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.EscapedPath(); {
		case strings.HasPrefix(path, "/console/"):
			s.cfg.Console.ServeHTTP(w, r)
		case (path == "/" || path == "/console") && request.IsNavigation(r):
			redirect.ServeHTTP(w, r)
		default:
			api.ServeHTTP(w, r)
		}
	})
}
