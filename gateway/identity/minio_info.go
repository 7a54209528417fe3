package identity

import (
	"cmp"
	"encoding/hex"
	"slices"

	"minikv/internal/buildinfo"
	"minikv/proto/metapb"
)

// minioInfo is what `mc admin info` shows of the store.
type minioInfo struct {
	Mode         string         `json:"mode"`
	DeploymentID string         `json:"deploymentID"`
	SQSARN       []string       `json:"sqsARN,omitempty"`
	Buckets      counted        `json:"buckets"`
	Objects      counted        `json:"objects"`
	Usage        sized          `json:"usage"`
	Backend      minioBackend   `json:"backend"`
	Servers      []*minioServer `json:"servers"`
}

type (
	counted struct {
		Count uint64 `json:"count"`
	}
	sized struct {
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

// Numbers of the states of volumes that hold no data any more, or are not heard of.
const (
	volumeOut     = 2
	volumeRemoved = 3
)

var minioInfoVerbs = []Verb{
	// Of the whole store, and so for the account of the store's root alone.
	verb("info", func(d *Draft, _ *struct{}) (any, error) {
		d.as(opInfo)
		layout, err := d.x.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
		if err != nil {
			return nil, err
		}
		if err := d.May("*"); err != nil {
			return nil, err
		}
		if a := d.x.settings.Configured(d.change.Account); a == nil || !a.Root {
			return nil, d.operator()
		}
		stats, err := d.x.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
		if err != nil {
			return nil, err
		}
		l, s := layout.GetLayout(), stats.GetStats()
		info := &minioInfo{
			Mode: "online", DeploymentID: hex.EncodeToString(l.GetCluster().GetId()), Buckets: counted{s.GetBuckets()},
			Objects: counted{s.GetObjects()}, Usage: sized{s.GetBytes()}, Backend: minioBackend{Type: "Erasure"},
		}
		for _, v := range l.GetVolumes() {
			if v.State != volumeRemoved {
				info.add(v)
			}
		}
		return info, nil
	}),
}

// SetTargets adds the ARNs of the notification targets, which scripts pass to mc event add.
func (info *minioInfo) SetTargets(arns []string) { info.SQSARN = arns }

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
