package request

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/payload"
)

func TestCheckElementsCountsOnlyOutsideStrings(t *testing.T) {
	most := int(elementsMax())
	require.NoError(t, CheckElements([]byte("["+strings.Repeat("0,", most-1)+"0]")))
	commas := `"\"` + strings.Repeat(",", most/2) + `",`
	require.NoError(t, CheckElements([]byte("["+strings.Repeat(commas, 3)+"0]")))
	require.ErrorContains(t, CheckElements([]byte(strings.Repeat("1", elementTextMax+1))), "An element")
	require.ErrorContains(t, CheckElements([]byte(`["\\"`+strings.Repeat(",0", most)+"]")), "elements")
}

func TestReadHeldReservesForLongBodies(t *testing.T) {
	const limit = 100_000
	for name, c := range map[string]struct{ sent, declared, read, reserved int64 }{
		"short":              {freeBodyBytes, freeBodyBytes, freeBodyBytes, 0},
		"declared, not sent": {1, limit, 1, 0},
		"long":               {50_000, 50_000, 50_000, 50_000},
		"chunked":            {50_000, -1, 50_000, limit + 1},
		"too long":           {2 * limit, 2 * limit, limit + 1, limit + 1},
	} {
		budget := payload.NewBudget(1<<20, 0, time.Second)
		body, err := ReadHeld(strings.NewReader(strings.Repeat("x", int(c.sent))), c.declared, limit, func(n int64) (*payload.Held, error) {
			return budget.Hold(t.Context(), "account", nil, n)
		})
		require.NoError(t, err, name)
		require.Len(t, body, int(c.read), name)
		require.Equal(t, c.reserved, budget.Used(), name)
	}
}
