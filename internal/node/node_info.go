package node

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"minikv/coordinator/repair"
	"minikv/gateway/auth/iam"
	"minikv/gateway/keyring"
	"minikv/internal/buildinfo"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/config"
	"minikv/internal/telemetry/monitor"
	"minikv/proto/coordpb"
)

// nodeInfo holds the facts that a node reports about itself, mainly in its heartbeats to the
// leader.
type nodeInfo struct {
	id       []byte // identifies the data directory; nil for a single process
	startID  []byte // random ID of this process
	started  time.Time
	now      func() time.Time // the node's wall clock
	version  string
	s3, rest string // listen addresses as host:port; s3 is empty without a gateway
	certs    *certificates
	monitor  *monitor.Monitor
	disks    *ownDisks

	users atomic.Pointer[[]iam.User] // root comes first
	ring  atomic.Pointer[keyring.Ring]
}

func newNodeInfo(id []byte, s3, rest string, users []iam.User, own *certificates) *nodeInfo {
	a := &nodeInfo{id: id, startID: make([]byte, 16), started: time.Now(), now: time.Now, s3: s3, rest: rest, certs: own}
	a.setUsers(users)
	rand.Read(a.startID) // crypto/rand.Read never fails
	a.version, _ = buildinfo.Get()
	return a
}

func (a *nodeInfo) setUsers(users []iam.User) { a.users.Store(&users) }

// toProto returns the node's description for a heartbeat. backend.heartbeatInfo adds the state of
// the roles.
func (a *nodeInfo) toProto(roles []string) *coordpb.NodeInfo {
	trouble := ""
	if ring := a.ring.Load(); ring != nil {
		trouble = ring.Trouble()
	}
	info := &coordpb.NodeInfo{
		Ring: trouble,
		Id:   a.id, Roles: roles, Version: a.version, UptimeMs: time.Since(a.started).Milliseconds(), S3: a.s3, Rest: a.rest,
		Certificates: a.certs.toProto(),
		Start:        a.startID, ClockMs: a.now().UnixMilli(),
	}
	a.disks.describe(info)
	return info
}

// settingFingerprints returns fingerprints of the settings that must be the same on all nodes of a
// role. Otherwise gateways would respond differently to the same request, and the cluster's
// behavior would change with its leader. The settings that only apply to a new cluster are included
// until it is founded.
func (a *nodeInfo) settingFingerprints(cfg *config.Config, secret secure.Secret, founded bool) (all []*coordpb.Fingerprint) {
	add := func(setting, value string) {
		all = append(all, &coordpb.Fingerprint{Setting: setting, Mac: secret.Fingerprint(setting, []byte(value))})
	}
	add("election-timeout", time.Duration(cfg.ElectionTimeout).String())
	if cfg.Has(config.RoleGateway) {
		users := *a.users.Load()
		root := users[0]
		add("root-user", root.AccessKey)
		add("root-password", root.SecretKey)
		add("users", encodeUsers(users[1:]))
		add("region", cfg.Region)
		add("rest-bucket", cfg.RESTBucket)
	}
	if !cfg.Has(config.RoleCoordinator) {
		return all
	}
	add("epoch.interval", cfg.EpochInterval.String())
	add("lifecycle.day", cfg.LifecycleDay.String())
	add("epoch.lag", fmt.Sprint(cfg.HorizonLag))
	add("queue.delay", cfg.QueueDelay.String())
	if cfg.SoftDeleteLimit > 0 {
		add("soft-delete.limit", fmt.Sprint(cfg.SoftDeleteLimit))
	}
	if b := &cfg.Backup; b.On() {
		add("backup.to", b.To.String())
		add("backup.every", b.Every.String())
		add("backup.keep", fmt.Sprint(b.Keep))
		add("backup.lock", b.Lock.String())
	}
	add("down-after", cfg.DownAfter.String())
	add("out-after", cfg.OutAfter.String())
	add("repair.rate", fmt.Sprint(max(cmp.Or(cfg.RepairRate, repair.RateDefault), 0)))
	add("compare.interval", cfg.CompareInterval.String())
	if _, founds := cfg.Founding(); founds && !founded {
		add("replication", fmt.Sprint(cfg.Replication))
		add("cluster-volumes", fmt.Sprint(cfg.ClusterVolumes))
		add("shards", fmt.Sprint(cfg.Shards))
		add("blob.size", fmt.Sprint(cfg.BlobSize))
	}
	return all
}

// encodeUsers returns an unambiguous encoding of the users' keys, IDs and names, sorted by access
// key.
func encodeUsers(users []iam.User) string {
	users = slices.Clone(users)
	slices.SortFunc(users, func(a, b iam.User) int { return strings.Compare(a.AccessKey, b.AccessKey) })
	var b []byte
	for i := range users {
		u := &users[i]
		for _, s := range []string{u.AccessKey, u.SecretKey, u.CanonicalID, u.AccountID, u.DisplayName, u.Email} {
			b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
		}
	}
	return string(b)
}
