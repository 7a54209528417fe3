package node

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"minikv/coordinator"
	"minikv/internal/errs"
	"minikv/internal/node/datadir"
	"minikv/internal/node/disks"
	"minikv/internal/node/tempdir"
	"minikv/internal/ops"
	"minikv/internal/telemetry"
	"minikv/internal/telemetry/monitor"
	"minikv/proto/coordpb"
)

// openDataDirectories opens the data directory, or all disks.
func (n *Node) openDataDirectories() (err error) {
	set, mounts := n.cfg.Disks, disks.ReadMounts
	// The mount table of the process does not describe a file system that the caller has supplied.
	if n.opt.FS != nil {
		mounts = nil
	}
	n.dir, err = datadir.OpenDisks(n.cfg.DataPaths(), disks.Options{
		FS: n.opt.files(), Mounts: mounts, Timeout: set.Timeout, Shared: set.Shared, Lost: set.Lost, MetadataOptional: n.cfg.Clustered(),
		Logf: n.log.Named("disks").Sugar().Warnf, Fatal: n.fatal, CheckNew: n.checkCode, MaySleep: !n.cfg.Clustered(),
	})
	if err != nil {
		return err
	}
	n.disks = &ownDisks{dir: n.dir}
	n.onClose("the data directory", n.disks.close)
	if err := n.dir.RemoveLeftovers(); err != nil { // opening the coordinator reports what matters
		n.log.Sugar().Infof("cannot remove partial copies of the metadata: %v", err)
	}
	if n.opt.FS == nil { // a container may have its TMPDIR here
		tempdir.Sweep(n.dir.Path)
	}
	for _, st := range n.dir.Unused {
		n.log.Sugar().Warnf("%s is not used: %v. The store has one disk; minikv disk add gives it more", st.Path, st.Cause)
	}
	if n.opt.OnDataDir != nil {
		return n.opt.OnDataDir()
	}
	return nil
}

// checkCode refuses to create a store that has too few disks for the configured erasure code. A new
// cluster is not checked, because it waits for the disks of its other nodes.
func (n *Node) checkCode(disks int) error {
	if n.cfg.Clustered() {
		return nil
	}
	if err := coordinator.CheckCode(n.cfg.Disks.Code, disks); err != nil {
		return badSetting("code: %s", errs.Message(err))
	}
	return nil
}

// ownDisks reports on the disks of this process, and adds and removes disks. It works with one disk
// as well as with several.
type ownDisks struct {
	dir *datadir.Dir

	mu          sync.Mutex
	volume      []byte // ID of the volume, if the process has one disk and a volume
	coordinator bool   // whether a process with one disk has a coordinator
	// growing is the disk set that a process with one disk will use from its next start. It is nil
	// until a change of the disks is requested.
	growing *disks.Set
}

// setSingleDisk records the volume of a process with one disk, and whether the process has a
// coordinator.
func (o *ownDisks) setSingleDisk(v *localVolume, coordinator bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.coordinator = coordinator
	if v != nil {
		id := v.ID()
		o.volume = id[:]
	}
}

func (o *ownDisks) close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.growing != nil {
		// This set does not mirror the metadata, so closing it writes nothing and cannot lose data.
		_ = o.growing.Close()
	}
	return o.dir.Close()
}

// set returns the disk set to which disks can be added. For a process with one disk, it creates the
// set for the next start.
func (o *ownDisks) set() (_ *disks.Set, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.dir.Disks != nil:
		return o.dir.Disks, nil
	case o.volume == nil:
		return nil, errs.E("", errs.Invalid, "this node has no volume, so it cannot use more disks: name another one with --node")
	case o.growing == nil:
		o.growing, err = o.dir.Grow(hex.EncodeToString(o.volume))
	}
	return o.growing, err
}

// describe adds the disks to a heartbeat.
func (o *ownDisks) describe(info *coordpb.NodeInfo) {
	if set := o.dir.Disks; set != nil {
		for _, st := range set.Status() {
			info.Disks = append(info.Disks, nodeDisk(st))
		}
		info.MetadataCopiesWanted = uint32(set.CopiesWanted())
		info.MetadataCopyLacking = uint64(set.CopyLacking())
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.volume == nil {
		return
	}
	info.Disks = []*coordpb.NodeDisk{{Path: o.dir.Path, Volume: o.volume, State: ops.DiskUp, Metadata: o.coordinator}}
	if o.growing != nil {
		for _, st := range o.growing.Status()[1:] {
			info.Disks = append(info.Disks, &coordpb.NodeDisk{Id: st.ID, Path: st.Path, State: ops.DiskPending})
		}
	}
	for _, st := range o.dir.Unused {
		if !slices.ContainsFunc(info.Disks, func(d *coordpb.NodeDisk) bool { return d.Path == st.Path }) {
			info.Disks = append(info.Disks, nodeDisk(st))
		}
	}
}

func nodeDisk(st disks.Status) *coordpb.NodeDisk {
	d := &coordpb.NodeDisk{
		Id: st.ID, Path: st.Path, State: ops.DiskUp,
		Metadata: st.Current && st.InUse, Replaces: st.Replaces, Unlisted: !st.Listed,
	}
	d.Volume, _ = hex.DecodeString(st.Volume) // the ID was hex-encoded for SetVolume, so it is valid
	d.Warning = strings.ToValidUTF8(st.Warning, "?")
	switch {
	case st.InUse:
		return d
	case st.ID == "":
		d.State = ops.DiskUnused
	case st.Missing:
		d.State = ops.DiskMissing
	default:
		d.State = ops.DiskFailed
	}
	d.DeclaredLost = errors.Is(st.Cause, disks.ErrDeclaredLost)
	d.ReadOnly = st.ReadOnly()
	d.Path = strings.ToValidUTF8(d.Path, "?")
	d.Cause = strings.ToValidUTF8(fmt.Sprintf("%.500s", errs.Plain(st.Cause)), "?")
	return d
}

func (o *ownDisks) samples() (out []telemetry.Sample) {
	set := o.dir.Disks
	if set == nil {
		return nil
	}
	copies := 0
	for _, st := range set.Status() {
		if st.ID == "" {
			continue
		}
		up := 0.0
		if st.InUse {
			up = 1
			if st.Current {
				copies++
			}
		}
		out = append(out, telemetry.DiskUp.Sample(up, st.ID, st.Path), telemetry.DiskFailures.Sample(float64(st.Failures), st.ID, st.Path))
	}
	return append(out,
		telemetry.DiskMetadataCopies.Sample(float64(copies)),
		telemetry.DiskMetadataCopiesWanted.Sample(float64(set.CopiesWanted())))
}

// diskCall is the name of the node-to-node call that adds or removes a disk of the called node.
const diskCall = "disk/change"

// diskChange is the request of diskCall. It is sent between nodes of different releases, so fields
// may only be added.
type diskChange struct {
	Add string `json:"add,omitempty"` // path of the disk to add
	// Replaces is the number of the volume that the added disk replaces, or 0.
	Replaces uint32 `json:"replaces,omitempty"`
	Remove   string `json:"remove,omitempty"` // ID of the disk to remove
}

func (o *ownDisks) change(c diskChange) error {
	set, err := o.set()
	if err != nil {
		return err
	}
	if c.Remove != "" {
		return set.Remove(c.Remove)
	}
	_, err = set.Add(c.Add, c.Replaces)
	return err
}

// serveChange serves diskCall.
func (o *ownDisks) serveChange(_ context.Context, request []byte) ([]byte, error) {
	var c diskChange
	if err := json.Unmarshal(request, &c); err != nil {
		return nil, errs.E(diskCall, errs.Invalid, "cannot parse the request: %v", err)
	}
	return []byte("{}"), o.change(c)
}

// allDisks implements clusterops.Disks.
type allDisks struct {
	own    *ownDisks
	name   string // the name of this node
	others *peers // nil for a single process
}

func (a allDisks) AddDisk(ctx context.Context, node, path string, replaces uint32) error {
	return a.change(ctx, node, diskChange{Add: path, Replaces: replaces})
}

func (a allDisks) RemoveDisk(ctx context.Context, node, id string) error {
	return a.change(ctx, node, diskChange{Remove: id})
}

func (a allDisks) change(ctx context.Context, node string, c diskChange) error {
	if node == a.name {
		return a.own.change(c)
	}
	if a.others == nil || !slices.ContainsFunc(a.others.Peers(ctx, 0), func(p monitor.Peer) bool { return p.Name == node }) {
		return errs.E("", errs.Invalid, "there is no node %q; allowed: a name from minikv node list", node)
	}
	request, err := json.Marshal(c)
	if err != nil {
		return err
	}
	_, err = a.others.Ask(ctx, node, diskCall, request)
	return err
}
