package icebergapi

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/s3"
	"minikv/internal/iceberg"
	"minikv/sigv4"
)

// Each parser returns valid names, or a client error that is valid JSON.
func FuzzRequest(f *testing.F) {
	f.Add("lake/namespaces/a%1Fb/tables/t", "pageSize=2&pageToken=YQ", []byte(`{"name":"t","stage-create":true}`))
	f.Add("lake/transactions/commit", "", []byte(`{"table-changes":[{"identifier":{"namespace":["a"],"name":"t"},"updates":[]}]}`))
	f.Fuzz(func(t *testing.T, path, query string, body []byte) {
		accepted := func(err error) bool {
			if e := s3.ErrorOf(err); e != nil {
				require.Contains(t, []int{400, 406}, e.Status)
				require.True(t, json.Valid(appendError(nil, e, "", "", "")))
			}
			return err == nil
		}
		if a, err := parsePath("POST", basePath+path); accepted(err) && a.id.Name != "" {
			id, _ := iceberg.ParseEntryKey(a.id.Key())
			require.Equal(t, a.id, id)
		}
		if parameters, err := sigv4.ParseQuery(query); err == nil {
			if _, size, err := (&call{query: parameters}).paging(); accepted(err) {
				require.Positive(t, size)
			}
		}
		if changes, err := parseTransaction(body); accepted(err) {
			require.NoError(t, changes[0].id.Check())
		}
		for _, kind := range []iceberg.Kind{iceberg.Table, iceberg.View} {
			if _, _, err := parseCreation(kind, body); accepted(err) {
				require.True(t, json.Valid(body))
			}
		}
	})
}
