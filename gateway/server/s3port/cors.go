package s3port

import (
	"net/http"
	"slices"
	"strings"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
)

// Request headers that browsers send with cross-origin (CORS) requests.
const (
	HeaderOrigin         = "Origin"
	HeaderRequestMethod  = "Access-Control-Request-Method"
	headerRequestHeaders = "Access-Control-Request-Headers"
)

// ApplyCORS sets the CORS response headers of the rule that matches the request. It does nothing if
// the request has no Origin header.
func (c *Call) ApplyCORS(rules bucketconfig.CORS) {
	origin := c.HTTP.Header[HeaderOrigin]
	if len(origin) == 0 {
		return
	}
	method := c.HTTP.Method
	if asked := c.HTTP.Header[HeaderRequestMethod]; len(asked) > 0 {
		method = asked[0]
	}
	c.ApplyCORSRule(rules, origin[0], method)
}

// ApplyCORSRule sets the CORS response headers of the rule that matches origin and method, and
// reports whether a rule matched.
func (c *Call) ApplyCORSRule(rules bucketconfig.CORS, origin, method string) bool {
	names := requestedHeaders(c.HTTP.Header)
	rule := rules.For(origin, method, names)
	if rule == nil {
		return false
	}
	allowed := rule.Origin(origin)
	add := func(name, value string) {
		if value != "" {
			c.cors = append(c.cors, s3.Field{Name: name, Value: value})
			c.Set(name, value)
		}
	}
	add("Access-Control-Allow-Origin", allowed)
	if allowed != "*" {
		add("Access-Control-Allow-Credentials", "true")
	}
	add("Access-Control-Allow-Methods", strings.Join(rule.Methods, ", "))
	add("Access-Control-Allow-Headers", strings.Join(names, ", "))
	exposed := slices.DeleteFunc(slices.Clone(rule.Expose), func(name string) bool { return name == "" })
	add("Access-Control-Expose-Headers", strings.Join(exposed, ", "))
	add("Access-Control-Max-Age", rule.MaxAge)
	add("Vary", "Origin, Access-Control-Request-Headers, Access-Control-Request-Method")
	return true
}

// requestedHeaders returns the names in Access-Control-Request-Headers, in lower case.
func requestedHeaders(h http.Header) (names []string) {
	for name := range strings.SplitSeq(strings.ToLower(strings.Join(h[headerRequestHeaders], ",")), ",") {
		if name = strings.Trim(name, " \t"); name != "" {
			names = append(names, name)
		}
	}
	return names
}
