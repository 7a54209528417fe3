package rest

import (
	"net/http"
	"slices"
	"strings"

	"github.com/gorilla/mux"

	"minikv/gateway/auth/iam"
	"minikv/gateway/identity"
)

// Route is an entry in the routing table of the REST API.
type Route struct {
	Path      string   // a final {name} matches any text
	Methods   []string // nil matches all methods
	Operation string   // the route's name in logs and metrics
	// Action is the IAM action on the bucket or key. It is empty for routes that access no objects,
	// and for a batch, whose operations are authorized separately.
	Action iam.Action
	handle handlerFunc
}

const keyPath, kvPath = "/{key}", "/kv/{key}"

var (
	get    = []string{http.MethodGet}
	head   = []string{http.MethodHead}
	put    = []string{http.MethodPut}
	remove = []string{http.MethodDelete}
	post   = []string{http.MethodPost}
	read   = []string{http.MethodGet, http.MethodHead}
)

var routes = []Route{
	{"/", read, "index", "", rejectS3Clients(index)},
	{"/health/live", read, "live", "", live},
	{"/health/ready", read, "ready", "", ready},
	{"/metrics", read, "metrics", "", metrics},
	{"/admin/status", read, "status", "", status},
	{"/admin/v1/iam/{verb}", post, "iam", "", identityVerb(identity.IAM)},
	{"/admin/v1/sts/{verb}", post, "sts", "", identityVerb(identity.STS)},
	{"/admin/v1/usage/{verb}", post, "usage", "", identityVerb(identity.Usage)},
	{"/admin/v1/kms/{verb}", post, "kms", "", identityVerb(identity.KMS)},
	{"/admin/v1/keyring/{verb}", post, "keyring", "", identityVerb(identity.Keyring)},
	{"/admin/v1/objects/find", post, "find", iam.ListBucket, find},
	{"/admin/v1/objects/zip", post, "zip", iam.GetObject, zipObjects},
	{"/admin/v1/{operation}", nil, "admin", "", operate},
	{"/range", get, "range", iam.ListBucket, rangeKeys},
	{"/watch", get, "watch", iam.ListBucket, watchChanges},
	{"/batch", post, "batch", "", batch},
	{profilesPath, []string{http.MethodGet, http.MethodPost}, "pprof", "", profiles},
	{kvPath, get, "get", iam.GetObject, withKey("/kv/", getObject)},
	{kvPath, head, "head", iam.GetObject, withKey("/kv/", getObject)},
	{kvPath, put, "put", iam.PutObject, withKey("/kv/", putObject)},
	{kvPath, remove, "delete", iam.DeleteObject, withKey("/kv/", deleteObject)},
	{keyPath, get, "get", iam.GetObject, rejectS3Clients(withKey("/", getObject))},
	{keyPath, head, "head", iam.GetObject, rejectS3Clients(withKey("/", getObject))},
	{keyPath, put, "put", iam.PutObject, rejectS3Clients(withKey("/", putObject))},
	{keyPath, remove, "delete", iam.DeleteObject, rejectS3Clients(withKey("/", deleteObject))},
}

// Routes returns the routing table of the REST API. The caller must not modify it.
func Routes() []Route { return routes }

const profilesPath = "/debug/pprof/{profile}"

// router builds the handler for the routing table. It matches the escaped path and never cleans it
// (R2).
func (s *Server) router() http.Handler {
	m := mux.NewRouter().SkipClean(true).UseEncodedPath()
	at := func(path string) *mux.Route {
		if prefix, _, any := strings.Cut(path, "{"); any {
			return m.PathPrefix(prefix)
		}
		return m.Path(path)
	}
	var taken []string // the methods registered so far for the current path
	for i, r := range routes {
		if r.Action != "" || r.Operation == "batch" {
			s.actions[r.Operation] = r.Action
		}
		if r.Path == profilesPath && s.cfg.Pprof == nil {
			continue
		}
		route := at(r.Path)
		if r.Methods != nil {
			route.Methods(slices.Clone(r.Methods)...) // mux modifies its argument
		}
		route.Handler(s.bind(r.Operation, r.handle))
		taken = append(taken, r.Methods...)
		if i+1 < len(routes) && routes[i+1].Path == r.Path {
			continue
		}
		switch r.Path {
		case keyPath, kvPath:
			at(r.Path).Handler(s.bind("other", rejectS3Clients(methodNotAllowed(slices.Clone(taken)))))
		// Other methods fall through to the key routes, where "debug" is a reserved segment.
		case profilesPath:
		default:
			at(r.Path).Handler(s.bind(r.Operation, methodNotAllowed(slices.Clone(taken))))
		}
		taken = taken[:0]
	}
	notFound := s.bind("other", func(*call) error { return newError(http.StatusBadRequest, "InvalidURI", "") })
	m.NotFoundHandler, m.MethodNotAllowedHandler = notFound, notFound
	return m
}
