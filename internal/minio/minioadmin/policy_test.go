package minioadmin

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

const sloppyPolicy = `{"ID":"x","Version":"","Statement":[{"Sid":"a","Effect":"Allow"},{"Sid":"a","Effect":"Deny"}]}`

func TestNormalizePolicyKeepsEveryStatement(t *testing.T) {
	const want = `{"Id": "x", "Version": "2012-10-17", "Statement": [{"Sid": "a", "Effect": "Allow"}, {"Effect": "Deny"}]}`
	require.JSONEq(t, want, string(rewrite([]byte(sloppyPolicy), normalize)))
	require.Equal(t, want, string(rewrite([]byte(want), normalize)))
}

func FuzzNormalizePolicy(f *testing.F) {
	f.Add([]byte(sloppyPolicy))
	f.Add([]byte(`{"Statement":[null,1,{"Sid":null}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		normal := rewrite(text, normalize)
		require.Equal(t, json.Valid(text), json.Valid(normal))
		require.Equal(t, normal, rewrite(normal, normalize))
	})
}
