package request

import (
	"net/http"
	"strings"

	"minikv/gateway/callers"
	"minikv/gateway/facts"
	"minikv/proto/metapb"
)

// userAgentMax bounds the User-Agent that each change in a feed keeps.
const userAgentMax = 128

// requestActor is who makes a request that may change something. It does not change once a context
// has it.
type requestActor struct {
	found    *callers.Found // nil: anonymous
	http     *http.Request
	pipeline *Pipeline
	id       string
}

// Actor implements object.Acting.
func (a *requestActor) Actor() string {
	if a.found == nil {
		return ""
	}
	return a.found.Actor()
}

// Client describes the request for the change feed.
func (a *requestActor) Client() *metapb.Client {
	f, agent := facts.Request{Request: a.http, Proxies: a.pipeline.Proxies}, a.http.UserAgent()
	return &metapb.Client{
		Address: strings.ToValidUTF8(f.Address(), ""), RequestId: a.id, UserAgent: strings.ToValidUTF8(agent[:min(len(agent), userAgentMax)], ""),
		Form: a.pipeline.Name == S3 && a.http.Method == http.MethodPost,
	}
}

// writes reports whether a request may change something.
func (r *Request) writes() bool {
	return r.HTTP.Method != http.MethodGet && r.HTTP.Method != http.MethodHead
}

func (r *Request) actor() *requestActor { return &requestActor{r.Found, r.HTTP, r.pipeline, r.ID} }
