//go:build !e2e

package cluster

import (
	"encoding/json"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

// openAPI checks real messages against the published description of the admin API.
type openAPI struct {
	t        *testing.T
	document *openapi3.T
}

func loadOpenAPI(t *testing.T) *openAPI {
	document, err := openapi3.NewLoader().LoadFromFile("../../docs/reference/openapi.yaml")
	require.NoError(t, err)
	for _, schema := range document.Components.Schemas { // so that a field that the file lacks is an error
		schema.Value.WithoutAdditionalProperties()
	}
	return &openAPI{t, document}
}

func (a *openAPI) check(op ops.Spec, request, answer []byte) {
	post := a.document.Paths.Value("/admin/v1/" + op.Name).Post
	if post.RequestBody != nil && len(request) > 0 { // the body is optional
		a.match(op, post.RequestBody.Value.Content.Get("application/json").Schema, request)
	}
	response := post.Responses.Status(200).Value.Content
	switch op.Kind {
	case ops.Ask, ops.Do:
		a.match(op, response.Get("application/json").Schema, answer)
	case ops.Job:
		a.match(op, response.Get("application/x-ndjson").Schema.Value.Properties["result"], answer)
	case ops.Bytes:
	}
}

func (a *openAPI) match(op ops.Spec, schema *openapi3.SchemaRef, message []byte) {
	var value any
	if err := json.Unmarshal(message, &value); err != nil {
		a.t.Errorf("%s: %v", op.Name, err)
		return
	}
	if err := schema.Value.VisitJSON(value); err != nil {
		a.t.Errorf("%s does not match openapi.yaml: %v", op.Name, err)
	}
}
