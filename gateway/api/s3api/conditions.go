package s3api

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/proto/metapb"
)

// queryConditions are the conditional headers that some SDKs put into the query of a presigned URL.
var queryConditions = []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"}

// takeConditionsFromQuery moves the conditions in the query of a write to its headers, where they
// are evaluated or refused. One that contradicts its header stays, and s3.Route refuses it.
func (c *call) takeConditionsFromQuery() {
	if c.HTTP.Method == http.MethodGet || c.HTTP.Method == http.MethodHead {
		return
	}
	c.query = slices.DeleteFunc(c.query, func(p s3.Param) bool {
		i := slices.IndexFunc(queryConditions, func(name string) bool { return strings.EqualFold(name, p.Name) })
		if i < 0 {
			return false
		}
		name := queryConditions[i]
		if len(c.Headers[name]) == 0 {
			c.Headers.Set(name, p.Value)
		}
		return c.Get(name) == p.Value
	})
}

// conditions returns the conditions of a request that creates an object or belongs to an upload, or
// nil if it has none.
func (c *call) conditions() (*metapb.Conditions, error) {
	parsed, err := s3.ParseWriteConditions(c.op, c.Headers)
	if err != nil {
		return nil, err
	}
	conditions := writeConditions(&parsed)
	if c.noneMatch.Set {
		conditions = cmp.Or(conditions, new(metapb.Conditions))
		_, conditions.IfNoneMatch = objects.MatchOf(c.noneMatch)
	}
	return conditions, nil
}
