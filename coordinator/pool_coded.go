package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"minikv/coordinator/meta"
	"minikv/coordinator/placement"
	"minikv/coordinator/rebalance"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// CodeAuto is the name for the erasure code that placement.Suggest chooses for the volumes.
const CodeAuto = "auto"

// These are the timeout and the polling interval of awaitFormats. A volume raises its format after
// one heartbeat, and reports it with the next.
const (
	formatWait  = 15 * time.Second
	formatEvery = 100 * time.Millisecond
)

// CheckCode returns an error if a value for Config.Code is malformed, or needs more than the given
// number of volumes.
func CheckCode(code string, volumes int) error {
	rows := make([]*metapb.VolumeRow, volumes)
	for i := range rows {
		rows[i] = &metapb.VolumeRow{Node: "local"}
	}
	_, err := codeFor(code, rows)
	return err
}

// codeFor returns the erasure code that a value of Config.Code selects for the given volumes, which
// must all accept shards. The code 0 means replicas.
func codeFor(text string, rows []*metapb.VolumeRow) (object.Code, error) {
	switch text {
	case "", "off":
		return 0, nil
	case CodeAuto:
		volumes := make([]placement.Volume, len(rows))
		for i, row := range rows {
			volumes[i] = rebalance.VolumeOf(row)
		}
		k, m := placement.Suggest(volumes)
		if k == 0 {
			return 0, nil
		}
		return object.NewCode(k, m)
	}
	code, err := object.ParseCode(text)
	if err == nil && len(rows) < code.Pieces() {
		err = errs.E("coordinator.Code", errs.Conflict, "the code %v needs %d disks, but %d can take its pieces: add disks, or choose a narrower code",
			code, code.Pieces(), len(rows))
	}
	return code, err
}

// SuggestCode returns the erasure code that suits the volumes of a layout, or 0 for replicas.
func SuggestCode(l *metapb.Layout) object.Code {
	code, _ := codeFor(CodeAuto, volumesTakingShards(l.GetVolumes()))
	return code
}

func volumesTakingShards(rows []*metapb.VolumeRow) []*metapb.VolumeRow {
	return slices.DeleteFunc(slices.Clone(rows), func(row *metapb.VolumeRow) bool { return !meta.TakesShards(row) })
}

// foundingPool adds the erasure-coded pool of Config.Code, if any, to the command that founds a
// cluster.
func (c *Coordinator) foundingPool(op *metapb.CreateCluster) error {
	code, err := codeFor(c.cfg.Code, volumesTakingShards(op.Volumes))
	if err != nil || code == 0 {
		return err
	}
	for _, row := range op.Volumes {
		if _, heard := c.registry.Volumes.Silent(row.Id, c.cfg.Clock.Now()); heard.Last.GetFormat() >= object.VolumeFormatPieces {
			row.Format = heard.Last.Format
		}
	}
	op.CodedPool = &metapb.CreatePool{Pool: uint32(code), Members: rebalance.PlaceSlots(op.Volumes, code), MakeDefault: true}
	if op.CodedPool.Members == nil {
		return errs.E("coordinator.found", errs.Unavailable, "fewer than %d volumes are ready for the pieces of the code %v", code.Pieces(), code)
	}
	return nil
}

// NarrowPool prepares a new store for setting the weight of some volumes to 0. name is a node's
// name or a volume's number. If the pool that CodeAuto chose holds no data, NarrowPool replaces it
// with the code that suits the remaining volumes. It returns a message that describes the change,
// or "" if nothing has changed.
func (c *Coordinator) NarrowPool(ctx context.Context, name string) (string, error) {
	const op = "coordinator.NarrowPool"
	l, without, err := c.volumesNamed(ctx, name)
	if err != nil {
		return "", errs.Wrap(op, err)
	}
	old := SuggestCode(l)
	onlyAutomaticPool := c.cfg.Code == CodeAuto && old != 0 && len(layout.Coded(l)) == 1 && l.Cluster.DefaultPool == uint32(old)
	if !onlyAutomaticPool || meta.StatsOfPool(c.Counts(), uint32(old)).GetStripes() > 0 {
		return "", nil
	}
	rest := slices.DeleteFunc(volumesTakingShards(l.Volumes), func(v *metapb.VolumeRow) bool { return slices.Contains(without, v) })
	code, err := codeFor(CodeAuto, rest)
	if err != nil || code == old || len(rest) < int(l.Pools[0].Replication) {
		return "", err
	}
	if code != 0 {
		create := &metapb.CreatePool{Pool: uint32(code), Members: rebalance.PlaceSlots(rest, code), MakeDefault: true}
		if create.Members == nil {
			return "", nil
		}
		if _, err := c.propose(ctx, op, &metapb.Command{Op: &metapb.Command_CreatePool{CreatePool: create}}); err != nil {
			return "", err
		}
	}
	if err := c.RemovePool(ctx, old.String()); err != nil {
		return "", err
	}
	if code == 0 {
		return fmt.Sprintf("the empty pool %v was removed, because no code suits the other %d disks: objects are stored as replicas", old, len(rest)), nil
	}
	return fmt.Sprintf("the empty pool %v was replaced by %v, which suits the other %d disks", old, code, len(rest)), nil
}

// formatOf returns the format to record in a volume's row. It is 0 for a volume without pieces.
func formatOf(v *coordpb.NodeVolume) uint32 {
	if v.Format < object.VolumeFormatPieces {
		return 0
	}
	return v.Format
}

// PoolRequest is a request to create an erasure-coded pool.
type PoolRequest struct {
	Code    string // "K+M" or CodeAuto
	Default bool   // use the pool for the large blobs of buckets that choose no pool
	// Confirmed accepts a risky pool: one that survives the loss of only one disk, or that does not
	// survive the loss of a node or zone.
	Confirmed bool
}

// AddPool creates an erasure-coded pool on the volumes that are up. If the pool exists already,
// only q.Default has an effect. It returns errs.Invalid if the code is malformed, and
// errs.Conflict if the volumes do not suit it.
func (c *Coordinator) AddPool(ctx context.Context, q PoolRequest) (code object.Code, warnings []string, err error) {
	const op = "coordinator.AddPool"
	l, err := c.layout(ctx)
	if err != nil {
		return 0, nil, errs.Wrap(op, err)
	}
	create := &metapb.CreatePool{MakeDefault: q.Default}
	cmd := &metapb.Command{Op: &metapb.Command_CreatePool{CreatePool: create}}
	rows, excluded := c.slotVolumes(l)
	code, err = codeFor(q.Code, rows)
	create.Pool = uint32(code)
	// An existing pool comes before err, because it need not suit the volumes that are up.
	switch {
	case code != 0 && layout.Pool(l, create.Pool) != nil:
		if q.Default {
			_, err = c.propose(ctx, op, cmd)
			return code, nil, err
		}
		return code, []string{fmt.Sprintf("the pool %v exists already", code)}, nil
	case errs.Is(err, errs.Invalid):
		return 0, nil, errs.Wrap(op, err)
	case c.cfg.Moves == nil:
		return 0, nil, errs.E(op, errs.Conflict, "this store has one disk; erasure coding needs several: repeat --data, or create a cluster")
	case err != nil:
		return 0, nil, errs.E(op, errs.Conflict, "%s%s", errs.Message(err), inBrackets(excluded))
	case code == 0:
		return 0, nil, errs.E(op, errs.Conflict, "no erasure code is as safe as replicas on these %d disks%s: it takes 4 or more, "+
			"and with several nodes or zones, at most 2 of those 4 in each", len(rows), inBrackets(excluded))
	case len(layout.Coded(l)) >= object.CodedPoolsMax:
		return 0, nil, errs.E(op, errs.LimitExceeded, "a store has at most %d erasure-coded pools: remove one first", object.CodedPoolsMax)
	}
	create.Members = rebalance.PlaceSlots(rows, code)
	risk := riskOf(rows, code, create.Members)
	if risk != "" && !q.Confirmed {
		return 0, nil, errs.E(op, errs.Conflict, "%s; add --yes to create it anyway", risk)
	}
	if err := c.awaitFormats(ctx, rows); err != nil {
		return 0, nil, errs.Wrap(op, err)
	}
	if _, err := c.propose(ctx, op, cmd); err != nil {
		return 0, nil, err
	}
	c.cfg.Log.Info("an erasure-coded pool was created", zap.Stringer("code", code), zap.Bool("default", q.Default))
	c.refreshLayout(ctx)
	if risk != "" {
		warnings = append(warnings, risk)
	}
	if len(excluded) > 0 {
		warnings = append(warnings, "some volumes got no slots for now"+inBrackets(excluded))
	}
	return code, warnings, nil
}

func inBrackets(reasons []string) string {
	if len(reasons) == 0 {
		return ""
	}
	return " (" + strings.Join(reasons[:min(len(reasons), 8)], ", ") + ")"
}

// slotVolumes returns the volumes that can take slots, with the rows that they will have once they
// have raised their format. excluded explains why each of the other volumes cannot.
func (t *Topology) slotVolumes(l *metapb.Layout) (rows []*metapb.VolumeRow, excluded []string) {
	for _, v := range t.volumeStatuses(l, nil) {
		why := whyNoShards(v)
		if why == "" && v.Row.Format == 0 && v.Last != nil && v.Last.Format == 0 {
			why = "runs an older version"
		}
		switch {
		case v.Row.State == meta.VolumeRemoved:
		case why != "":
			excluded = append(excluded, fmt.Sprintf("volume %d on %s %s", v.Row.Number, v.Row.Node, why))
		default:
			row := proto.CloneOf(v.Row)
			row.Format = object.VolumeFormatPieces
			rows = append(rows, row)
		}
	}
	return rows, excluded
}

// riskOf explains why a pool with the given members needs the operator's confirmation. It returns
// "" if the pool needs none.
func riskOf(rows []*metapb.VolumeRow, code object.Code, members []uint32) string {
	l := &metapb.Layout{Volumes: rows}
	for i, v := range members {
		l.Slots = append(l.Slots, &metapb.ShardRow{Shard: code.Shard(uint32(i/code.Pieces()), i%code.Pieces()), Members: []uint32{v}})
	}
	survives := layout.HealthOf(l, uint32(code), nil, nil)
	switch {
	case survives.Nodes == 0 && slices.ContainsFunc(rows, func(v *metapb.VolumeRow) bool { return v.Node != rows[0].Node }):
		return fmt.Sprintf("the pool %v does not survive the loss of a node, because some node holds more than %d pieces of a blob", code, code.Parity())
	case survives.Zones == 0 && slices.ContainsFunc(rows, func(v *metapb.VolumeRow) bool { return !layout.SameZone(v, rows[0]) }):
		return fmt.Sprintf("the pool %v does not survive the loss of a zone, because some zone holds more than %d pieces of a blob", code, code.Parity())
	case code.Parity() == 1:
		return fmt.Sprintf("the pool %v survives the loss of only one disk, and has no redundancy while any disk is away", code)
	}
	return ""
}

// awaitFormats waits until the rows of the given volumes show a format that can store pieces.
func (t *Topology) awaitFormats(ctx context.Context, rows []*metapb.VolumeRow) error {
	for began := t.cfg.Clock.Elapsed(); ; {
		l, err := t.meta.layout(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(rows, func(row *metapb.VolumeRow) bool { return rowOf(l, row.Id).GetFormat() < object.VolumeFormatPieces })
		if i < 0 {
			return nil
		}
		if t.cfg.Clock.Elapsed()-began > formatWait {
			return errs.E("", errs.Unavailable, "volume %d on %s has not reported that it accepts pieces: check that it is up and runs this version",
				rows[i].Number, rows[i].Node)
		}
		select {
		case <-t.cfg.Clock.After(formatEvery):
		case <-ctx.Done():
			return errs.WrapKind("", errs.Unavailable, ctx.Err())
		}
	}
}

// RemovePool removes an erasure-coded pool that holds no data. It returns errs.Invalid if there is
// no such pool, and errs.Conflict if the pool holds data.
func (c *Coordinator) RemovePool(ctx context.Context, text string) error {
	const op = "coordinator.RemovePool"
	code, err := object.ParseCode(text)
	if err != nil {
		return errs.Wrap(op, err)
	}
	l, err := c.layout(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if layout.Pool(l, uint32(code)) == nil {
		return errs.E(op, errs.Invalid, "there is no pool %v; minikv pool list shows the pools", code)
	}
	_, err = c.propose(ctx, op, &metapb.Command{Op: &metapb.Command_DropPool{DropPool: &metapb.DropPool{Pool: uint32(code)}}})
	if errs.Is(err, errs.Conflict) {
		return errs.E(op, errs.Conflict, "%s: choose another code with minikv storage set, then delete its objects or upload them again. "+
			"Deleted objects count until soft delete and garbage collection have released them", errs.Message(err))
	}
	if err == nil {
		c.cfg.Log.Info("an erasure-coded pool was removed", zap.Stringer("code", code))
		c.refreshLayout(ctx)
	}
	return err
}

// checkSlotsCanLeave returns errs.Conflict if no other volumes can take over the slots of the given
// volumes.
func checkSlotsCanLeave(op string, l *metapb.Layout, rows []*metapb.VolumeRow) error {
	switch code, zones := rebalance.Stranded(l, rows); {
	case zones:
		return errs.E(op, errs.Conflict, "the pool %v has no spare disk for this: every other zone or node already holds %d pieces of a blob, "+
			"and with more its loss would lose data. Add a disk to the same zone or node, or add a node, first", code, code.Parity())
	case code != 0:
		return errs.E(op, errs.Conflict, "the pool %v has no spare disk, and needs %d disks that stay: add a disk or a node first", code, code.Pieces())
	}
	return nil
}

// checkPiecesRemain returns errs.Conflict if removing the selected volumes would leave one of their
// groups with fewer than k slots on usable volumes.
func (t *Topology) checkPiecesRemain(l *metapb.Layout, removing func(uint32) bool) error {
	for _, p := range layout.Coded(l) {
		code := object.Code(p.Pool)
		for group := range layout.GroupsOf(l, p.Pool) {
			affected, others := false, 0
			for _, row := range group {
				if v := row.Members[0]; removing(v) {
					affected = true
				} else if t.isUsable(v) {
					others++
				}
			}
			if affected && others < code.Data() {
				return errs.E("", errs.Conflict, "blobs of the pool %v would have %d reachable pieces, but reading them takes %d", code, others, code.Data())
			}
		}
	}
	return nil
}

// unfitForStripes returns the volumes that new stripes should avoid: those that are silent or out,
// and those that are full. A store without stripes gets only the latter, for layout.FullZoneOf.
func (t *Topology) unfitForStripes(l *metapb.Layout) (away, full []uint32) {
	now := t.cfg.Clock.Now()
	for _, row := range l.GetVolumes() {
		switch silent, v := t.heartbeats.Silent(row.Id, now); {
		case row.State >= meta.VolumeOut, row.Address != "" && t.healthOf(silent, v) != Up:
			away = append(away, row.Number)
		case v.Last.GetFull():
			full = append(full, row.Number)
		}
	}
	if len(l.GetSlots()) == 0 {
		return nil, full
	}
	return away, full
}
