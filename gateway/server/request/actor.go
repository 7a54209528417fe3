package request

import (
	"net/http"
	"strings"

	"minikv/gateway/auth/condkeys"
	"minikv/gateway/auth/credcache"
	"minikv/proto/metapb"
)

// userAgentMax is the most bytes of a User-Agent header that are stored with each change in a
// change feed.
const userAgentMax = 128

// requestActor identifies the caller and the client of a request that may change data. It
// implements object.Acting, and must not be modified once it is in a context.
type requestActor struct {
	found    *credcache.Found // nil for an anonymous request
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

// Client returns the client's address, request ID and user agent for the change feed.
func (a *requestActor) Client() *metapb.Client {
	f, agent := condkeys.Request{Request: a.http, Proxies: a.pipeline.Proxies}, a.http.UserAgent()
	return &metapb.Client{
		Address: strings.ToValidUTF8(f.Address(), ""), RequestId: a.id, UserAgent: strings.ToValidUTF8(agent[:min(len(agent), userAgentMax)], ""),
		Form: a.pipeline.Name == S3 && a.http.Method == http.MethodPost,
	}
}

// writes reports whether the request's method can change data.
func (r *Request) writes() bool {
	return r.HTTP.Method != http.MethodGet && r.HTTP.Method != http.MethodHead
}

func (r *Request) actor() *requestActor { return &requestActor{r.Found, r.HTTP, r.pipeline, r.ID} }
