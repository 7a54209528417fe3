package identity

import (
	"cmp"
	"encoding/hex"
	"slices"

	"minikv/internal/buildinfo"
	"minikv/internal/meta/metaquery"
	"minikv/proto/metapb"
)

// minioInfo is the response to `mc admin info`.
type minioInfo struct {
	Mode         string         `json:"mode"`
	DeploymentID string         `json:"deploymentID"`
	SQSARN       []string       `json:"sqsARN,omitempty"`
	Buckets      minioCount     `json:"buckets"`
	Objects      minioCount     `json:"objects"`
	Usage        minioSize      `json:"usage"`
	Backend      minioBackend   `json:"backend"`
	Servers      []*minioServer `json:"servers"`
}

type (
	minioCount struct {
		Count uint64 `json:"count"`
	}
	minioSize struct {
		Size uint64 `json:"size"`
	}
	minioBackend struct {
		Type    string `json:"backendType"`
		Online  int    `json:"onlineDisks"`
		Offline int    `json:"offlineDisks"`
	}
	minioServer struct {
		State    string            `json:"state"`
		Endpoint string            `json:"endpoint"`
		Version  string            `json:"version"`
		CommitID string            `json:"commitID"`
		Network  map[string]string `json:"network"`
		Drives   []minioDrive      `json:"drives"`
	}
	minioDrive struct {
		Endpoint string `json:"endpoint"`
		UUID     string `json:"uuid"`
		State    string `json:"state"`
		Total    uint64 `json:"totalspace,omitempty"`
	}
)

// These are the values of VolumeRow.State for a volume that is out of service and for one that has
// been removed.
const (
	volumeOut     = 2
	volumeRemoved = 3
)

var minioInfoActions = []Verb{
	newListing("info", func(d *Draft, _ *struct{}) (any, error) {
		d.authorizeAs(opInfo)
		return d.describeStore()
	}),
	newListing("storageinfo", func(d *Draft, _ *struct{}) (any, error) {
		d.authorizeAs(opStorageInfo)
		info, err := d.describeStore()
		if err != nil {
			return nil, err
		}
		answer := struct {
			Disks   []minioDrive
			Backend minioBackendType
		}{Backend: erasureBackend}
		for _, server := range info.Servers {
			answer.Disks = append(answer.Disks, server.Drives...)
		}
		return answer, nil
	}),
	accountInfoAction,
}

// minioBackendType is how storageinfo and accountinfo describe the kind of storage.
type minioBackendType struct{ Type int }

var erasureBackend = minioBackendType{Type: 2}

// describeStore describes the whole store, so it is available only in the account of the store's
// root.
func (d *Draft) describeStore() (*minioInfo, error) {
	l, err := metaquery.Layout(d.ctx, d.dir.meta.Read)
	if err != nil {
		return nil, err
	}
	if err := d.May("*"); err != nil {
		return nil, err
	}
	if a := d.dir.settings.Configured(d.change.Account); a == nil || !a.Root {
		return nil, d.requireRoot()
	}
	s, err := metaquery.Stats(d.ctx, d.dir.meta.Read)
	if err != nil {
		return nil, err
	}
	info := &minioInfo{
		Mode: "online", DeploymentID: hex.EncodeToString(l.GetCluster().GetId()), Buckets: minioCount{s.GetBuckets()},
		Objects: minioCount{s.GetObjects()}, Usage: minioSize{s.GetBytes()}, Backend: minioBackend{Type: "Erasure"},
	}
	for _, v := range l.GetVolumes() {
		if v.State != volumeRemoved {
			info.add(v)
		}
	}
	return info, nil
}

// SetTargets adds the ARNs of the notification targets, which scripts pass to mc event add.
func (info *minioInfo) SetTargets(arns []string) { info.SQSARN = arns }

// add adds a volume to the response, as a drive of its node.
func (info *minioInfo) add(v *metapb.VolumeRow) {
	node := cmp.Or(v.Node, "local")
	i := slices.IndexFunc(info.Servers, func(s *minioServer) bool { return s.Endpoint == node })
	if i < 0 {
		version, commit := buildinfo.Get()
		i = len(info.Servers)
		info.Servers = append(info.Servers, &minioServer{
			State: "offline", Endpoint: node, Version: version, CommitID: commit, Network: map[string]string{},
		})
	}
	s, drive := info.Servers[i], minioDrive{Endpoint: node, UUID: hex.EncodeToString(v.Id), State: "offline", Total: v.Capacity}
	if v.State == volumeOut {
		info.Backend.Offline++
	} else {
		info.Backend.Online++
		s.State, drive.State = "online", "ok"
	}
	s.Network[node] = s.State
	s.Drives = append(s.Drives, drive)
}
