package ops

import (
	"context"

	"minikv/internal/errs"
)

// Operations that collect metrics and settings. The node that receives one queries all other nodes,
// so they work without a leader.
var (
	MetricsHistory = newOp[HistoryRequest, HistoryAnswer](Spec{
		Name: "metrics/history", Kind: Ask, Place: Here, Right: RightPrometheus,
		Description: "Returns request rates, latency, space and resource use over time, from the samples that each node keeps.",
	})
	Settings = newOp[None, SettingsAnswer](Spec{
		Name: "settings", Kind: Ask, Place: Here, Right: RightServerInfo,
		Description: "Returns the value and source of each setting on each node, without secrets.",
	})
)

// The policy actions that let a user of root's account call an operation.
const (
	RightServerInfo  = "admin:ServerInfo"
	RightServerTrace = "admin:ServerTrace"
	RightConsoleLog  = "admin:ConsoleLog"
	RightPrometheus  = "admin:Prometheus"
)

// viewerKey is the context key of the account that WithViewer stores.
type viewerKey struct{}

// WithViewer returns a context that marks an operation as called by someone other than the store's
// root. account is the caller's account.
func WithViewer(ctx context.Context, account string) context.Context {
	return context.WithValue(ctx, viewerKey{}, account)
}

// Viewer returns the account that the caller is limited to, or "" for root.
func Viewer(ctx context.Context) string {
	account, _ := ctx.Value(viewerKey{}).(string)
	return account
}

// MissingNode is a node whose data is missing from a response.
type MissingNode struct {
	Node   string `json:"node"`   // node name, or its address if the name is unknown
	Reason string `json:"reason"` // why the node did not respond
}

// HistorySecondsMax is the longest period that the metrics history covers, in seconds.
const HistorySecondsMax = 7 * 24 * 3600

// HistoryRequest selects a period that ends now.
type HistoryRequest struct {
	Seconds int64 `json:"seconds,omitempty"`  // length of the period, up to 604800 (7 days); 0 means one hour
	Points  int   `json:"points,omitempty"`   // maximum number of points, up to 1000; 0 means 360
	PerNode bool  `json:"per_node,omitempty"` // also return the series of each node
}

// Check refuses numbers that are out of range.
func (r *HistoryRequest) Check() error {
	switch {
	case r.Seconds < 0 || r.Seconds > HistorySecondsMax:
		return errs.E(MetricsHistory.Name, errs.Invalid, "seconds is %d; allowed: 1 to %d (7 days)", r.Seconds, HistorySecondsMax)
	case r.Points < 0 || r.Points > 1000:
		return errs.E(MetricsHistory.Name, errs.Invalid, "points is %d; allowed: 1 to 1000", r.Points)
	}
	return nil
}

// HistoryAnswer has one value of each series for each element of Times.
type HistoryAnswer struct {
	StepSeconds int64         `json:"step_seconds"`    // length of the interval that each point covers
	Times       []int64       `json:"times"`           // end of each interval, in Unix seconds, oldest first
	Total       HistorySeries `json:"total"`           // all nodes that have a sample in the interval, combined
	Incomplete  []bool        `json:"incomplete"`      // for each interval, whether the total lacks a node
	Nodes       []HistoryNode `json:"nodes,omitempty"` // each node that answered, if per_node was set
	Missing     []MissingNode `json:"missing"`         // nodes that did not answer
}

// HistoryNode is the history of one node.
type HistoryNode struct {
	Node   string        `json:"node"`   // node name
	Series HistorySeries `json:"series"` // the node's values over time
}

// HistorySeries are values over time. A value is null where nothing was measured.
type HistorySeries struct {
	All             HistoryRequests `json:"all"`              // all S3 requests and REST requests for objects
	Get             HistoryRequests `json:"get"`              // object reads
	Put             HistoryRequests `json:"put"`              // object writes, parts and copies
	List            HistoryRequests `json:"list"`             // listings
	Other           HistoryRequests `json:"other"`            // all other requests
	ClientErrors    []*float64      `json:"client_errors"`    // 4xx responses per second
	ServerErrors    []*float64      `json:"server_errors"`    // 5xx responses per second
	BytesIn         []*float64      `json:"bytes_in"`         // request body bytes per second
	BytesOut        []*float64      `json:"bytes_out"`        // response body bytes per second
	UsedBytes       []*float64      `json:"used_bytes"`       // bytes of the volumes' segment files
	FreeBytes       []*float64      `json:"free_bytes"`       // free bytes of the volumes' file systems
	Objects         []*float64      `json:"objects"`          // number of objects
	ObjectBytes     []*float64      `json:"object_bytes"`     // total size of the objects
	MissingReplicas []*float64      `json:"missing_replicas"` // replicas waiting for repair
	RaftLag         []*float64      `json:"raft_lag"`         // largest number of log entries that a coordinator has not applied yet
	CPU             []*float64      `json:"cpu"`              // CPU cores in use
	MemoryBytes     []*float64      `json:"memory_bytes"`     // resident memory
}

// HistoryRequests are the rate and latency of one class of requests.
type HistoryRequests struct {
	Rate  []*float64 `json:"rate"`   // requests per second
	P50Ms []*float64 `json:"p50_ms"` // median duration in milliseconds; null without requests
	P99Ms []*float64 `json:"p99_ms"` // 99th percentile of the duration in milliseconds; null without requests
}

// SettingsAnswer has the settings in effect on all nodes.
type SettingsAnswer struct {
	Settings []SettingInfo `json:"settings"` // all settings, in the order of the reference
	Nodes    []string      `json:"nodes"`    // names of the nodes that answered
	Missing  []MissingNode `json:"missing"`  // nodes that did not answer
}

// SettingInfo is one setting and its value on each node.
type SettingInfo struct {
	Name    string         `json:"name"`             // key in the configuration file, and name of the flag
	Env     string         `json:"env"`              // environment variable
	Group   string         `json:"group"`            // section of the settings reference
	Usage   string         `json:"usage"`            // description
	Default string         `json:"default"`          // default value
	Secret  bool           `json:"secret,omitempty"` // whether the setting is a secret, whose value is never shown
	Differs bool           `json:"differs"`          // whether the values shown differ between nodes
	Values  []SettingValue `json:"values"`           // one value for each node that knows the setting
}

// SettingValue is the value of a setting on one node.
type SettingValue struct {
	Node   string `json:"node"`   // node name
	Value  string `json:"value"`  // the value; secrets, also inside URLs, are replaced with "(hidden)"
	Source string `json:"source"` // default, file, environment or flag
}
