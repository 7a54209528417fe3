package rebalance

import (
	"fmt"

	"minikv/coordinator/meta"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Reason explains why a shard moves.
type Reason struct {
	Kind   string // one of the Reason constants
	Detail string // an explanation for operators
}

// The values of Reason.Kind. Moves for the first three reasons are required. The others happen only
// during a rebalancing.
const (
	ReasonReplication   = "replication"
	ReasonDrain         = "drain"
	ReasonRebuild       = "rebuild"
	ReasonWeight        = "weight"
	ReasonFailureDomain = "failure-domain"
	ReasonNewVolume     = "new-volume"
	ReasonFull          = "full"
	ReasonOverloaded    = "overloaded"
	ReasonFill          = "fill"
)

func (r Reason) required() bool {
	return r.Kind == ReasonReplication || r.Kind == ReasonDrain || r.Kind == ReasonRebuild
}

// reasonOf derives the reason for a move from the state of its volumes. The reason is not stored,
// and a new leader must be able to report it too.
func (p *planner) reasonOf(shard uint32, joining, leaving []*volume) Reason {
	if len(joining) == 0 || len(joining) != len(leaving) {
		return Reason{ReasonReplication, fmt.Sprintf("the replication factor is %d", p.replication)}
	}
	from, to := leaving[0], joining[0]
	apart := p.gainFor(shard, to, p.members[shard], from) > p.gainFor(shard, from, p.members[shard], from)
	switch source := nameOf(from.row); {
	case from.row.State == meta.VolumeDraining:
		return Reason{ReasonDrain, source + " is draining"}
	case !from.in():
		return Reason{ReasonRebuild, source + " is " + meta.VolumeStateText(from.row.State)}
	case from.room == 0:
		return Reason{ReasonWeight, source + " has weight 0"}
	case apart && layout.IsSlot(shard):
		return Reason{ReasonFailureDomain, "too many pieces share a zone or node"}
	case apart:
		return Reason{ReasonFailureDomain, "replicas share a zone or node"}
	case to.fresh || to.held == 0:
		return Reason{ReasonNewVolume, nameOf(to.row) + " is new"}
	case from.disk.Short():
		return Reason{ReasonFull, source + " is almost full"}
	case from.row.LoadSteps > 0:
		return Reason{ReasonOverloaded, source + " was overloaded"}
	case from.row.Weight != nil || to.row.Weight != nil:
		return Reason{ReasonFill, source + " has more data for its weight than others"}
	default:
		return Reason{ReasonFill, source + " is fuller than others"}
	}
}

func nameOf(row *metapb.VolumeRow) string {
	return fmt.Sprintf("volume %d on %s", row.Number, row.Node)
}
