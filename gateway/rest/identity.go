package rest

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"minikv/gateway/identity"
	"minikv/gateway/internal/request"
)

// verbBodyMax is the size of a verb's request.
const verbBodyMax = 64 << 10

// Identities sets who does the verbs below /admin/v1/; nil: nobody.
//
// Deprecated: Pass Backend.Identities to Open.
func (s *Server) Identities(d *identity.Directory) *Server {
	s.identities.Store(d)
	return s
}

// identityVerb does a verb of a service, as its path names it, with a request and an answer in
// JSON. The verb says who may.
func identityVerb(service string) handlerFunc {
	return func(c *call) error {
		if err := c.authenticate(); err != nil {
			return err
		}
		d := c.s.identities.Load()
		if d == nil {
			return newError(http.StatusServiceUnavailable, "ServiceUnavailable", "The store is not ready.")
		}
		body, err := io.ReadAll(http.MaxBytesReader(c.w, io.NopCloser(c.body), verbBodyMax))
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(c.req.Path, "/admin/v1/"+service+"/")
		ask := c.IdentityAsk(c.ConditionKey, func(q any) error { return identity.FillStrictJSON(name, body, q) })
		answer, err := d.Do(c.ctx(), service, name, ask)
		if err != nil {
			return request.IdentityError(err)
		}
		if answer == nil {
			answer = json.RawMessage("{}")
		}
		return c.json(http.StatusOK, answer)
	}
}
