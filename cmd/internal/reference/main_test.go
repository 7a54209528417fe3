package main

import (
	"os"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

func TestPagesAreCurrent(t *testing.T) {
	for name := range generators {
		t.Run(name, func(t *testing.T) {
			want, err := generate(name)
			require.NoError(t, err)
			got, err := os.ReadFile("../../../docs/reference/" + name)
			require.NoError(t, err)
			require.Equal(t, want, string(got), "docs/reference/%s is out of date: run `make docs`", name)
		})
	}
}

func TestOpenAPIFileIsValid(t *testing.T) {
	document, err := openapi3.NewLoader().LoadFromFile("../../../docs/reference/openapi.yaml")
	require.NoError(t, err)
	require.NoError(t, document.Validate(t.Context(), openapi3.EnableSchemaFormatValidation()))
	require.Greater(t, document.Paths.Len(), len(ops.All()))
}
