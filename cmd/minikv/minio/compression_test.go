package minio

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompressionVariables(t *testing.T) {
	for variables, want := range map[string]string{
		"MINIO_COMPRESSION_ENABLE=on": "on",
		"MINIO_COMPRESS=on":           "on",
		"MINIO_COMPRESSION_ENABLE=on MINIO_COMPRESSION_ALLOW_ENCRYPTION=on":  "encrypted",
		"MINIO_COMPRESSION_ENABLE=off MINIO_COMPRESSION_ALLOW_ENCRYPTION=on": "",
	} {
		p, err := newPlan([]string{"server", "/d"}, strings.Fields(variables))
		require.NoError(t, err)
		require.Equal(t, want, p.settings["MINIKV_COMPRESSION"], variables)
		require.NotContains(t, strings.Join(p.notes, "\n"), "MINIO_COMPRESS")
	}
	p, err := newPlan([]string{"server", "/d"}, []string{"MINIO_COMPRESSION_EXTENSIONS=.txt"})
	require.NoError(t, err)
	require.Contains(t, strings.Join(p.notes, "\n"), "MINIO_COMPRESSION_EXTENSIONS: minikv has no lists")
}
