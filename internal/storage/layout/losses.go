package layout

import (
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// MostLosses returns the number of lost volumes that the most redundant pool is configured to
// survive.
func MostLosses(l *metapb.Layout) (most int) {
	for _, p := range l.GetPools() {
		losses := int(p.Replication) - 1
		if code := object.Code(p.Pool); code != 0 {
			losses = code.Pieces() - code.Data()
		}
		most = max(most, losses)
	}
	return most
}
