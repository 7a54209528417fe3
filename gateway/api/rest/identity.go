package rest

import (
	"encoding/json"
	"net/http"
	"strings"

	"minikv/gateway/identity"
	"minikv/gateway/server/request"
)

// verbBodyMax is the size limit, in bytes, of the request body of an identity action.
const verbBodyMax = 64 << 10

// identityVerb returns the handler for the actions of an identity service, such as IAM or STS. The
// last path segment names the action, and the request and response bodies are JSON. Package
// identity authorizes each action.
func identityVerb(service string) handlerFunc {
	return func(c *call) error {
		if err := c.authenticate(); err != nil {
			return err
		}
		d := c.s.identities.Load()
		if d == nil {
			return newError(http.StatusServiceUnavailable, "ServiceUnavailable", "The store is not ready.")
		}
		body, err := c.readJSON(verbBodyMax, 0)
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(c.req.Path, "/admin/v1/"+service+"/")
		if err := c.ReserveForAction(service, name); err != nil {
			return err
		}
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
