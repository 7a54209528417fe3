package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator"
	"minikv/internal/cluster/rpc"
	"minikv/internal/errs"
	"minikv/internal/node/clusterops"
	"minikv/internal/node/datadir"
	"minikv/internal/node/disks"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/integrity"
	"minikv/internal/storage/layout"
	"minikv/internal/throttle"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// The minimum number of disks of a process that hold a copy of the metadata. A cluster node needs
// fewer than a single process, because other nodes also have the metadata.
const (
	copiesAlone   = 3
	copiesCluster = 2
)

// copiesWanted returns how many disks of this process should hold the metadata. A single process
// keeps enough copies to survive as many disk losses as its most resilient pool.
func (b *backend) copiesWanted(l *metapb.Layout) int {
	if !b.alone() {
		return copiesCluster
	}
	return max(copiesAlone, layout.MostLosses(l)+1)
}

// foundingLayout returns the pools that a new store will have, with only the fields that
// copiesWanted needs.
func foundingLayout(cc *coordinator.Config) *metapb.Layout {
	l := &metapb.Layout{Pools: []*metapb.PoolRow{{Replication: cc.Pool.Replication}}}
	// The code "auto" does not parse and is skipped. It never needs more than copiesAlone copies.
	if code, err := object.ParseCode(cc.Code); err == nil {
		l.Pools = append(l.Pools, &metapb.PoolRow{Pool: uint32(code)})
	}
	return l
}

// openOwnCoordinator opens this node's coordinator. With several disks, the coordinator's directory
// is mirrored across them.
func (b *backend) openOwnCoordinator(ctx context.Context, cc coordinator.Config) (err error) {
	if b.diskSet != nil {
		if !b.alone() {
			cc.Raft.AppendHangMax = 15 * time.Second // a hanging copy of the metadata is dropped before this timeout
		}
		cc.Dir, cc.Copies = disks.MetadataDir, b.diskSet
		if cc.FS, err = b.diskSet.Mirror(b.copiesWanted(nil)); err != nil {
			return err
		}
	}
	if b.opt.AdjustCoordinator != nil {
		b.opt.AdjustCoordinator(&cc)
	}
	b.coord, err = coordinator.Open(ctx, cc)
	b.openedCoord.Store(b.coord)
	return err
}

// openOrReplaceCoordinator is openOwnCoordinator for a cluster node. A coordinator whose metadata
// is unusable may have lost entries that it has acknowledged, so it must not vote. It waits until
// the other coordinators have elected a leader without it, moves its directory aside, and joins as
// a new member.
func (b *backend) openOrReplaceCoordinator(ctx context.Context, cc coordinator.Config) error {
	err := b.openOwnCoordinator(ctx, cc)
	unusable, ok := errors.AsType[*integrity.UnusableError](err)
	if !ok || !b.member.KnowsOthers() {
		return err
	}
	if err := b.awaitIntactMetadata(ctx, unusable); err != nil {
		return err
	}
	kept, err := b.dir.GiveUpCoordinator()
	if err != nil {
		return err
	}
	b.log.Warn("the metadata is damaged; this coordinator joins as a new member and gets it from the leader",
		zap.String("damage", integrity.Describe(unusable.Findings)), zap.String("kept", kept))
	return b.openOwnCoordinator(ctx, cc)
}

// awaitIntactMetadata waits until the other coordinators have a leader. Meanwhile, it tells the
// nodes that call this one about the damage, so that their status can show it.
func (b *backend) awaitIntactMetadata(ctx context.Context, unusable *integrity.UnusableError) error {
	salvage := salvageCommand(unusable, b.dir)
	// The findings are shortened, so that the command fits into the error of a call.
	details := fmt.Sprintf("%.500s. It does not vote, and gets the metadata from the next leader. With the node stopped, %s shows what it has",
		integrity.Describe(unusable.Findings), salvage)
	server, err := rpc.NewDamagedServer(rpc.ServerConfig{Security: b.security, Log: b.log}, details)
	if err != nil {
		return err
	}
	lent, kept := rpc.LendListener(b.ports.RPC)
	b.ports.RPC = kept
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { _ = server.Serve(lent) }) // the node's regular server reports a port that fails

	why := fmt.Sprintf("%v. This coordinator does not vote, and gets the metadata from the others as soon as they have a leader: start them. "+
		"If they are lost or damaged too, stop all nodes, and compare what each has with %s", unusable, salvage)
	err = b.member.AwaitLeaderAmongOthers(ctx, why)

	stopped, cancel := context.WithCancel(ctx)
	cancel() // no call is worth waiting for
	return errors.Join(err, server.Stop(stopped))
}

// salvageCommand returns the command line that shows the operator what can be recovered from
// damaged metadata.
func salvageCommand(e *integrity.UnusableError, dir *datadir.Dir) string {
	data := dir.Path
	if filepath.IsAbs(e.Dir) { // a relative path is inside the mirror, and names no disk
		data = filepath.Dir(e.Dir)
	}
	return strings.Join(append([]string{"minikv restore --from-coordinator", errs.ShellWord(data)}, dir.RestoreFlags(data)...), " ")
}

// backupOfLeader requests a metadata backup from the leader and writes it to w. It retries for a
// while if an election is in progress.
func (b *backend) backupOfLeader(ctx context.Context, w io.Writer) error {
	const retryDelay = 200 * time.Millisecond
	electionMax := b.cfg.ElectionTimeout.Scale(10 * time.Second)
	for began := time.Now(); ; {
		_, err := b.remote.Operate(ctx, ops.Backup.Spec, []byte("{}"), writerSink{w})
		if !errs.Is(err, errs.NotProposed) || time.Since(began) > electionMax || throttle.Sleep(ctx, retryDelay) != nil {
			return err
		}
	}
}

// writerSink is an ops.Sink that writes an operation's bytes to a Writer and ignores its events.
type writerSink struct{ io.Writer }

func (writerSink) Event([]byte) error { return nil }

func (c writerSink) Chunk(b []byte) error {
	_, err := c.Write(b)
	return err
}

// withDamage adds the damage that the last metadata scrub and the blob repair could not fix to a
// coordinator's status.
func withDamage(r *coordpb.StatusReply, c *coordinator.Coordinator) *coordpb.StatusReply {
	repairs := c.RepairStats()
	r.Unrepairable, r.Refused = uint64(repairs.Lost), uint64(repairs.Refused)
	if d := c.Damage(); len(d.Findings) > 0 {
		r.Damage, r.RepairFailed = strings.ToValidUTF8(integrity.Describe(d.Findings), "?"), d.RepairFailed
		if d.Lacking > 0 {
			r.Damage += fmt.Sprintf("; the repair needs %s more free space: free it, and run minikv verify --deep --repair",
				ops.BytesText(uint64(d.Lacking+c.MissingBallast())))
		}
	}
	return r
}

// scrubCall is the name of the call with which the leader makes another coordinator scrub its
// metadata.
const scrubCall = "metadata/scrub"

// serveScrub serves scrubCall.
func (b *backend) serveScrub(ctx context.Context, request []byte) ([]byte, error) {
	var q ops.VerifyRequest
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, errs.E(scrubCall, errs.Invalid, "cannot parse the request: %v", err)
	}
	found, err := clusterops.ScrubMetadata(ctx, b.coord, &q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(found)
}

// ScrubAt implements clusterops.Scrubs.
func (b *backend) ScrubAt(ctx context.Context, address string, q *ops.VerifyRequest) (found []clusterops.DamagedFile, err error) {
	request, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	answer, err := b.pool.AskNode(ctx, address, &coordpb.NodeCall{Name: scrubCall, Body: request})
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(answer, &found)
	return found, err
}
