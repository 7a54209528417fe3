package operate

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/gateway"
	"minikv/internal/errs"
	"minikv/internal/monitor"
	"minikv/internal/ops"
)

// TestEveryOperationIsDone, and can be asked for by its name.
func TestEveryOperationIsDone(t *testing.T) {
	done := maps.Clone(New(Parts{Coordinator: new(coordinator.Coordinator)}).table)
	maps.Copy(done, NewGateway(nil).table)
	maps.Copy(done, ops.NewTable(new(gateway.Gateway).Operations()...))
	var all []string
	monitored := new(monitor.Monitor).Operations(nil, NewGateway(&Operator{}))
	for _, s := range ops.All() {
		all = append(all, s.Name)
		if _, ok := done[s.Name]; ok {
			continue
		}
		if _, err := monitored.Operate(t.Context(), s, []byte("not JSON"), nil); errs.Is(err, errs.Invalid) {
			done[s.Name] = ops.Handler{}
		}
	}
	slices.Sort(all)
	require.Equal(t, all, slices.Sorted(maps.Keys(done)))
}
