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

// TestEverySDKParameterIsReadOrListedAsIgnored: each parameter that AWS's SDK sends is read, by the
// name that it has there.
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

// hasValue says whether a value has more than empty entries of lists.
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
