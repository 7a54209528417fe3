package icebergapi

import (
	"errors"
	"net/http"
	"net/url"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/internal/iceberg"
	"minikv/internal/object"
)

// levelSeparator joins the levels of a namespace in a URL.
const levelSeparator = "\x1f"

// route is one operation of the REST specification.
type route struct {
	method, path string
	name         string
	kind         iceberg.Kind
	// handle returns the body of the response: nil, a json.RawMessage, or a value to encode.
	handle     func(*call) (any, error)
	parameters []string // all other query parameters are refused
}

const (
	tokenPath     = "oauth/tokens"
	namespacePath = "{prefix}/namespaces/{namespace}"
	tablePath     = namespacePath + "/tables/{table}"
	viewPath      = namespacePath + "/views/{view}"
)

// warehouseRoutes are the routes that the configuration lists as endpoints.
var warehouseRoutes = []route{
	{"GET", "{prefix}/namespaces", "ListNamespaces", "", (*call).listNamespaces, []string{"pageToken", "pageSize", "parent"}},
	{"POST", "{prefix}/namespaces", "CreateNamespace", "", (*call).createNamespace, nil},
	{"GET", namespacePath, "LoadNamespace", "", (*call).loadNamespace, nil},
	{"HEAD", namespacePath, "NamespaceExists", "", (*call).loadNamespace, nil},
	{"DELETE", namespacePath, "DropNamespace", "", (*call).dropNamespace, nil},
	{"POST", namespacePath + "/properties", "UpdateProperties", "", (*call).updateProperties, nil},

	{"GET", namespacePath + "/tables", "ListTables", iceberg.Table, (*call).listEntries, []string{"pageToken", "pageSize"}},
	{"POST", namespacePath + "/tables", "CreateTable", iceberg.Table, (*call).create, nil},
	{"POST", namespacePath + "/register", "RegisterTable", iceberg.Table, (*call).register, nil},
	{"GET", tablePath, "LoadTable", iceberg.Table, (*call).load, []string{"snapshots", "referenced-by"}},
	{"HEAD", tablePath, "TableExists", iceberg.Table, (*call).exists, nil},
	{"POST", tablePath, "UpdateTable", iceberg.Table, (*call).commitOne, nil},
	{"DELETE", tablePath, "DropTable", iceberg.Table, (*call).drop, []string{"purgeRequested"}},
	{"POST", tablePath + "/metrics", "ReportMetrics", iceberg.Table, (*call).exists, nil},
	{"POST", "{prefix}/tables/rename", "RenameTable", iceberg.Table, (*call).rename, nil},
	{"POST", "{prefix}/transactions/commit", "CommitTransaction", iceberg.Table, (*call).commitMany, nil},

	{"GET", namespacePath + "/views", "ListViews", iceberg.View, (*call).listEntries, []string{"pageToken", "pageSize"}},
	{"POST", namespacePath + "/views", "CreateView", iceberg.View, (*call).create, nil},
	{"POST", namespacePath + "/register-view", "RegisterView", iceberg.View, (*call).register, nil},
	{"GET", viewPath, "LoadView", iceberg.View, (*call).load, []string{"referenced-by"}},
	{"HEAD", viewPath, "ViewExists", iceberg.View, (*call).exists, nil},
	{"POST", viewPath, "ReplaceView", iceberg.View, (*call).commitOne, nil},
	{"DELETE", viewPath, "DropView", iceberg.View, (*call).drop, nil},
	{"POST", "{prefix}/views/rename", "RenameView", iceberg.View, (*call).rename, nil},
}

var routes = append([]route{
	{"GET", "config", "GetConfig", "", (*call).config, []string{"warehouse"}},
	{"POST", tokenPath, "GetToken", "", (*call).issueToken, nil},
}, warehouseRoutes...)

// Routes returns the method and the path, below /_iceberg, of each operation.
func Routes() []string { return endpoints(routes) }

func endpoints(routes []route) (names []string) {
	for _, r := range routes {
		names = append(names, r.method+" /v1/"+r.path)
	}
	return names
}

// address is what the path of a request names.
type address struct {
	route
	bucket object.Bucket
	id     iceberg.Identifier // as far as the path has its parts
	spaced iceberg.Identifier // id, with a space for each + that is not escaped; see resolveNames
}

// parsePath parses a path that is still percent-encoded.
func parsePath(method, path string) (address, error) {
	parts := strings.Split(strings.TrimPrefix(path, basePath), "/")
	for _, r := range routes {
		if r.method != method || !r.fits(parts) {
			continue
		}
		a := address{route: r}
		for i, variable := range strings.Split(r.path, "/") {
			if err := a.set(variable, parts[i]); err != nil {
				return a, badRequest("The path is not valid: %v.", err)
			}
		}
		return a, nil
	}
	return address{}, newError(http.StatusNotAcceptable, "UnsupportedOperationException",
		"The catalog does not serve %s %s. GET %sconfig?warehouse=BUCKET lists its endpoints.", method, path, basePath)
}

func (r route) fits(parts []string) bool {
	for want := range strings.SplitSeq(r.path, "/") {
		if len(parts) == 0 || (want[0] != '{' && want != parts[0]) {
			return false
		}
		parts = parts[1:]
	}
	return len(parts) == 0
}

func (a *address) set(variable, escaped string) error {
	value, err := url.PathUnescape(escaped)
	if err != nil {
		return err
	}
	spaced, _ := url.QueryUnescape(escaped) // it accepts the same escapes
	switch variable {
	case "{prefix}":
		a.bucket, err = parseWarehouse(value)
	case "{namespace}":
		a.id.Namespace, err = iceberg.ParseNamespace(value, levelSeparator)
		a.spaced.Namespace = strings.Split(spaced, levelSeparator)
	case "{table}", "{view}":
		a.id.Name, err = value, iceberg.CheckName(value)
		a.spaced.Name = spaced
	}
	return err
}

func parseWarehouse(name string) (object.Bucket, error) {
	if object.BucketOf(name) != name {
		return "", errors.New("an alias cannot be a warehouse, because the paths in a table name its bucket")
	}
	bucket, err := object.ParseBucket(name)
	if err != nil {
		return "", errors.New("the warehouse must be the name of a bucket")
	}
	return bucket, nil
}

func (c *call) config() (_ any, err error) {
	warehouse := c.query.Get("warehouse")
	if c.bucket, err = parseWarehouse(strings.TrimSuffix(strings.TrimPrefix(warehouse, "s3://"), "/")); err != nil {
		return nil, badRequest("The warehouse %q is not valid: %v.", warehouse, err)
	}
	// A caller with one prefix needs the configuration too. S3 also tells it that the bucket exists.
	ask := c.ask(iam.ListBucket)
	ask.Heard = nil
	if _, err := c.Port.Objects.Bucket(c.ctx(), ask); err != nil && !isDenied(err) {
		return nil, err
	}
	return map[string]any{
		// Only the secret renews a token, which the Java client would otherwise try last.
		"defaults":  map[string]string{"token-exchange-enabled": "false"},
		"overrides": map[string]any{"prefix": c.bucket},
		"endpoints": endpoints(warehouseRoutes),
	}, nil
}
