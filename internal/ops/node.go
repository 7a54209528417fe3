package ops

import "minikv/internal/errs"

// Operations on nodes and their volumes.
var (
	NodeList = newOp[None, NodeListAnswer](Spec{
		Name: "node/list", Kind: Ask, Right: RightServerInfo,
		Description: "Lists the nodes and their volumes.",
	})
	NodeAdd = newOp[NodeRequest, NodeListAnswer](Spec{
		Name: "node/add", Kind: Do,
		Description: "Returns a drained, lost or removed node to service.",
	})
	NodeDrain = newOp[NodeRequest, NodeListAnswer](Spec{
		Name: "node/drain", Kind: Do,
		Description: "Starts moving all shards off a node.",
	})
	NodeRemove = newOp[NodeRequest, NodeListAnswer](Spec{
		Name: "node/remove", Kind: Do,
		Description: "Permanently removes a node's volumes. It is refused while they hold shards, unless `force` is set. " +
			"Its coordinator stays in the Raft group until `raft/remove`, which `minikv node remove` calls too.",
	})
	NodeWeight = newOp[NodeWeightRequest, NodeListAnswer](Spec{
		Name: "node/set-weight", Kind: Do,
		Description: "Sets the weight that determines a node's share of the shards. It moves no data.",
	})
)

// NodeRequest names a node, or one volume by its number.
type NodeRequest struct {
	Node  string `json:"node"`            // node name, or the number of one volume
	Force bool   `json:"force,omitempty"` // for node/remove: remove the node even if it holds shards
}

// Check refuses a request without a node.
func (r *NodeRequest) Check() error {
	if r.Node == "" {
		return errs.E("node", errs.Invalid, "node is missing")
	}
	return nil
}

// NodeWeightRequest sets the weight of a node's volumes, or of one volume by its number. The weight
// determines a volume's share of the shards.
type NodeWeightRequest struct {
	Node   string  `json:"node"`   // node name, or the number of one volume
	Weight *uint64 `json:"weight"` // weight relative to the weights of other volumes, which default to their capacity in bytes; null means the volume's capacity, and 0 means no new shards
}

// Check refuses a request without a node, or with a weight that is out of bounds.
func (r *NodeWeightRequest) Check() error {
	switch {
	case r.Node == "":
		return errs.E(NodeWeight.Name, errs.Invalid, "node is missing")
	case r.Weight != nil && *r.Weight > 1<<60:
		return errs.E(NodeWeight.Name, errs.Invalid, "weight is %d; allowed: null, or a number from 0 to 2^60", *r.Weight)
	}
	return nil
}

// NodeListAnswer lists all nodes and all volumes.
type NodeListAnswer struct {
	Nodes    []StatusNode `json:"nodes"`              // all nodes, sorted by name
	Volumes  []NodeVolume `json:"volumes"`            // all volumes, sorted by number
	Lost     *LostBlobs   `json:"lost,omitempty"`     // after a forced removal, the blobs that only that node had
	Warnings []string     `json:"warnings,omitempty"` // side effects of a weight change, such as a different erasure code
}

// LostBlobs describes the blobs of objects for which no remaining volume is known to have an intact
// replica.
type LostBlobs struct {
	Blobs int64    `json:"blobs"` // number of blobs without a known intact replica
	Some  []string `json:"some"`  // IDs of the first few of these blobs
}

// NodeVolume is a volume as the leader sees it.
type NodeVolume struct {
	Volume    uint32  `json:"volume"`         // volume number
	ID        string  `json:"id"`             // unique ID of the volume
	Node      string  `json:"node"`           // node name
	Zone      string  `json:"zone"`           // failure domain of the node
	Address   string  `json:"address"`        // RPC address
	State     string  `json:"state"`          // in, draining, out or removed
	Health    string  `json:"health"`         // up, suspect or down
	SilentMs  int64   `json:"silent_ms"`      // milliseconds since the volume's last heartbeat
	Shards    int     `json:"shards"`         // number of shards that the volume holds
	Joining   int     `json:"joining"`        // number of shards that are being copied to the volume
	Kept      int     `json:"kept"`           // number of shards that have moved away, but whose data the volume still keeps
	Capacity  uint64  `json:"capacity"`       // size of the file system
	Free      uint64  `json:"free"`           // free bytes of the file system
	Used      uint64  `json:"used"`           // bytes of segment files
	Blobs     uint64  `json:"blobs"`          // number of blobs
	Missing   uint64  `json:"missing"`        // number of replicas that the volume lacks
	Full      bool    `json:"full"`           // whether the volume rejects writes because its disk is full
	Note      string  `json:"note,omitempty"` // information for the operator
	Weight    float64 `json:"weight"`         // the volume's share of all shards, from 0 to 1
	WeightSet *uint64 `json:"weight_set"`     // the configured weight; null means the volume's capacity
}
