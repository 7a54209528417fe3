package node

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/coordinator"
	"minikv/internal/cluster/rpc"
	"minikv/internal/errs"
	"minikv/internal/node/clusterops"
	"minikv/internal/node/disks"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// eraseCall is the name of the call with which the leader makes a node erase purged data from its
// files.
const eraseCall = "undo/erase"

// eraser runs the steps of an erasure (see ops.UndoErase) on this node, or sends them to another
// node. It implements clusterops.Erasers.
type eraser struct {
	info    *nodeInfo
	fs      vfs.FS                   // used if the process has one disk
	coord   *coordinator.Coordinator // nil without the coordinator role
	volumes func() []*localVolume
	leader  interface {
		RunStates(ctx context.Context, bases []object.RunBase) (*metapb.RunStatesAnswer, error)
		Layout(ctx context.Context) (*metapb.Layout, error)
	}
	pool    *rpc.Pool // nil for a single process
	address string
}

func (b *backend) eraser() eraser {
	return eraser{info: b.info, fs: b.opt.files(), coord: b.coord, volumes: b.own, leader: b.leader, pool: b.pool, address: b.ports.RPCAddress}
}

func (e eraser) IsHere(address string) bool { return e.pool == nil || address == e.address }

func (e eraser) RootID() string {
	if users := *e.info.users.Load(); len(users) > 0 {
		return users[0].CanonicalID
	}
	return ""
}

func (e eraser) EraseAt(ctx context.Context, address string, call clusterops.EraseCall) (result clusterops.Erased, err error) {
	if address == "" {
		return e.erase(ctx, call)
	}
	request, err := json.Marshal(call)
	if err != nil {
		return result, err
	}
	answer, err := e.pool.AskNode(ctx, address, &coordpb.NodeCall{Name: eraseCall, Body: request})
	if err != nil {
		return result, err
	}
	err = json.Unmarshal(answer, &result)
	return result, err
}

// serveErase serves eraseCall.
func (e eraser) serveErase(ctx context.Context, request []byte) ([]byte, error) {
	var call clusterops.EraseCall
	if err := json.Unmarshal(request, &call); err != nil {
		return nil, errs.E(eraseCall, errs.Invalid, "cannot parse the request: %v", err)
	}
	result, err := e.erase(ctx, call)
	if err != nil {
		return nil, err
	}
	return json.Marshal(result)
}

func (e eraser) erase(ctx context.Context, call clusterops.EraseCall) (result clusterops.Erased, err error) {
	switch call.Step {
	case clusterops.EraseProbe:
	case clusterops.EraseCatchUp:
		if e.coord != nil {
			err = e.coord.AwaitApplied(ctx, call.Index)
		}
	case clusterops.EraseMetadata:
		if e.coord == nil {
			break
		}
		if err = e.coord.EraseFiles(ctx, call.Index); err == nil && e.info.disks.dir.Disks != nil {
			err = e.info.disks.dir.Disks.RemoveStaleCopies()
		}
		if err == nil {
			result.Coordinator, result.Left = e.coord.ID(), e.unerasedPaths()
		}
	case clusterops.EraseVolumes:
		if result, err = e.eraseVolumes(ctx); err == nil {
			result.Left = append(result.Left, e.unerasedPaths()...)
		}
		if e.coord != nil && call.Index == 0 {
			result.Left = append(result.Left, "its coordinator is not a member of the Raft group, and keeps old metadata: restart the node without that role, or add it again")
		}
	default:
		err = errs.E(eraseCall, errs.Unsupported, "unknown step %q", call.Step)
	}
	return result, err
}

func (e eraser) eraseVolumes(ctx context.Context) (result clusterops.Erased, err error) {
	l, err := e.leader.Layout(ctx)
	if err != nil {
		return result, err
	}
	if l.GetCluster().GetKeep() {
		return result, errs.E(eraseCall, errs.Conflict, "the store is paused after a restore")
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, v := range e.volumes() {
		id := v.ID()
		i := slices.IndexFunc(l.GetVolumes(), func(row *metapb.VolumeRow) bool { return string(row.Id) == string(id[:]) || len(row.Id) == 0 })
		if i < 0 || v.failed() {
			continue // the leader reports the volumes that are absent from the result
		}
		number := l.Volumes[i].Number
		wg.Go(func() {
			left, undecided, err := e.eraseVolume(ctx, v, number, l)
			if err != nil {
				left = []string{fmt.Sprintf("volume %d is not erased: %s", number, errs.Plain(err))}
			}
			mu.Lock()
			defer mu.Unlock()
			if !v.failed() {
				result.Volumes = append(result.Volumes, number)
				result.Left = append(result.Left, left...)
				result.Undecided += undecided
			}
		})
	}
	wg.Wait()
	return result, nil
}

func (e eraser) eraseVolume(ctx context.Context, v *localVolume, number uint32, l *metapb.Layout) (left []string, undecided int, err error) {
	ids, err := e.dropForgotten(ctx, v)
	if err != nil {
		return nil, 0, err
	}
	strays := 0
	for _, id := range ids {
		if s := layout.Of(l, id); s != nil && slices.Contains(slices.Concat(s.Members, s.Joining, s.Leaving), number) {
			undecided++
		} else {
			strays++
		}
	}
	left, err = v.Erase(ctx)
	if strays > 0 {
		left = append(left, fmt.Sprintf("volume %d has %d unreferenced blobs of shards that have moved away, until garbage collection deletes them", number, strays))
	}
	return left, undecided, err
}

// runningWritesWait is how long an erasure waits for the writes that are running when it begins.
const runningWritesWait = 3 * time.Second

// dropForgotten deletes a volume's unreferenced blobs, and returns those that it must keep because
// their writes may still be published. It leaves out the writes that began later.
func (e eraser) dropForgotten(ctx context.Context, v *localVolume) (undecided []object.BlobID, _ error) {
	earlier := map[object.BlobID]bool{}
	err := v.DropForgotten(ctx, runResolver{e.leader}, func(id object.BlobID) { earlier[id] = true })
	if err != nil || len(earlier) == 0 {
		return nil, err
	}
	if err := throttle.Sleep(ctx, runningWritesWait); err != nil {
		return nil, err
	}
	err = v.DropForgotten(ctx, runResolver{e.leader}, func(id object.BlobID) {
		if earlier[id] {
			undecided = append(undecided, id)
		}
	})
	return undecided, err
}

// unerasedPaths describes the places on this node that an erasure does not reach: disks that are
// out of use, unused volumes and old copies of the metadata. Those copies are not deleted because
// they may have writes that the store lacks, which only an operator can rule out.
func (e eraser) unerasedPaths() (left []string) {
	look := func(fs vfs.FS, path string) {
		names, err := fs.List(path)
		if err != nil {
			left = append(left, fmt.Sprintf("cannot read %s: %s", path, errs.Plain(err)))
		}
		for _, name := range names {
			switch full := filepath.Join(path, name); {
			case strings.HasPrefix(name, disks.MetadataDir+"."), name == disks.MetadataDir && e.coord == nil:
				left = append(left, full+" is an old copy of the metadata: remove it once you are sure that the store lacks nothing")
			case strings.HasPrefix(name, "volume-") && !slices.ContainsFunc(e.volumes(), func(v *localVolume) bool { return v.dir == full }):
				left = append(left, full+" is a volume that is not in use")
			}
		}
	}
	dir := e.info.disks.dir
	if dir.Disks == nil {
		look(e.fs, dir.Path)
		return left
	}
	for _, d := range dir.Disks.InUse() {
		look(d.FS, d.Path)
	}
	for _, st := range dir.Disks.Status() {
		if !st.InUse && st.ID != "" {
			left = append(left, fmt.Sprintf("the disk %s is not reachable: bring it back, or remove it with minikv disk remove and destroy it", st.Path))
		}
	}
	return left
}
