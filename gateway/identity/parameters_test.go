package identity

import (
	_ "embed"
	"errors"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

//go:embed testdata/parameters.txt
var parameters string

// TestEverySDKParameterIsReadOrListedAsIgnored checks that each parameter that the AWS SDK sends is
// either decoded under its AWS name or listed in ignoredParameters.
func TestEverySDKParameterIsReadOrListedAsIgnored(t *testing.T) {
	stop := errors.New("stop")
	seen := 0
	for line := range strings.Lines(parameters) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		words := strings.Fields(line)
		v, ok := actionsByService[words[0]][words[1]]
		require.True(t, ok, words[1])
		for _, name := range words[2:] {
			seen++
			known := slices.Contains(strings.Fields(ignoredParameters[""]+" "+ignoredParameters[words[1]]), name)
			_, err := v.do(new(Draft), func(q any) error {
				require.NoError(t, Fill(url.Values{name: {"1"}}, q))
				assert.Equal(t, !known, hasValue(reflect.ValueOf(q).Elem()), "whether %s of %s is read", name, words[1])
				return stop
			})
			require.ErrorIs(t, err, stop)
		}
	}
	require.Greater(t, seen, 200)
}

// hasValue reports whether decoding has set any field of v. A list entry whose fields are all zero
// does not count, unless its type has no fields.
func hasValue(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			if v.Type().Elem() == reflect.TypeFor[struct{}]() || hasValue(v.Index(i)) {
				return true
			}
		}
		return false
	case reflect.Struct:
		for i := range v.NumField() {
			if hasValue(v.Field(i)) {
				return true
			}
		}
		return false
	}
	return !v.IsZero()
}
