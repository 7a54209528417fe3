package rpc

import (
	"strings"
	"time"

	"minikv/internal/certs"
)

// Names of the services and their methods, as proto/*.proto declares them.
const (
	volumeService      = "minikv.volume.v1.Volume"
	coordinatorService = "minikv.coordinator.v1.Coordinator"
	nodeService        = "minikv.coordinator.v1.Node"

	callsService = "minikv.rpc.v1.Calls"

	methodCalls = "/" + callsService + "/Run"

	methodPrepare = "/" + volumeService + "/Prepare"
	methodSmall   = "/" + volumeService + "/PrepareSmall"
	methodReadAt  = "/" + volumeService + "/ReadAt"
	methodCommit  = "/" + volumeService + "/Commit"
	methodAbort   = "/" + volumeService + "/Abort"
	methodDelete  = "/" + volumeService + "/Delete"
	methodList    = "/" + volumeService + "/List"
	methodStat    = "/" + volumeService + "/Stat"
	methodStats   = "/" + volumeService + "/Stats"
	methodFetch   = "/" + volumeService + "/Fetch"
	methodCheck   = "/" + volumeService + "/Check"
	methodDigests = "/" + volumeService + "/Digests"
	methodCompact = "/" + volumeService + "/Compact"
	methodFence   = "/" + volumeService + "/Fence"

	methodPropose   = "/" + coordinatorService + "/Propose"
	methodPropSome  = "/" + coordinatorService + "/ProposeSome"
	methodRead      = "/" + coordinatorService + "/Read"
	methodReadSome  = "/" + coordinatorService + "/ReadSome"
	methodRunStates = "/" + coordinatorService + "/RunStates"
	methodStatus    = "/" + coordinatorService + "/Status"
	methodConfirm   = "/" + coordinatorService + "/Confirm"
	methodJoin      = "/" + coordinatorService + "/Join"
	methodHeartbeat = "/" + coordinatorService + "/Heartbeat"
	methodNodes     = "/" + coordinatorService + "/Nodes"
	methodReport    = "/" + coordinatorService + "/Report"
	methodAdmin     = "/" + coordinatorService + "/Admin"

	methodAsk    = "/" + nodeService + "/Ask"
	methodPoll   = "/" + nodeService + "/Poll"
	methodAnswer = "/" + nodeService + "/Answer"
)

// rule holds the permissions, the timeout and the retry policy of one method.
type rule struct {
	roles      certs.Roles   // the roles that may call the method
	timeout    time.Duration // used if the caller's context has no deadline
	idempotent bool          // the call may be repeated
	// streamed marks a frequent method with a single reply, whose calls may reuse a stream. See
	// stream.go.
	streamed bool
}

const (
	gateway     = certs.Roles(certs.Gateway)
	coordinator = certs.Roles(certs.Coordinator)
	volume      = certs.Roles(certs.Volume)
)

// rules has an entry for every method that may be called. Volumes may read, list and prepare blobs
// on each other in order to repair and move shards.
var rules = map[string]rule{
	methodCalls: {roles: gateway | volume | coordinator, timeout: streamTimeout}, // each call on the stream is checked against its own rule

	methodPrepare: {roles: gateway | volume | coordinator, timeout: 30 * time.Second, idempotent: true, streamed: true},
	methodSmall:   {roles: gateway | volume | coordinator, timeout: 30 * time.Second, idempotent: true, streamed: true},
	methodReadAt:  {roles: gateway | volume | coordinator, timeout: 30 * time.Second, idempotent: true},
	methodCommit:  {roles: gateway | volume | coordinator, timeout: 10 * time.Second, idempotent: true, streamed: true},
	methodAbort:   {roles: gateway, timeout: 10 * time.Second, idempotent: true},
	methodDelete:  {roles: coordinator, timeout: 30 * time.Second, idempotent: true},
	methodList:    {roles: volume | coordinator, timeout: 30 * time.Second, idempotent: true},
	methodStat:    {roles: gateway | volume | coordinator, timeout: 10 * time.Second, idempotent: true},
	methodStats:   {roles: gateway | volume | coordinator, timeout: 5 * time.Second, idempotent: true},
	methodFetch:   {roles: coordinator, timeout: 2 * time.Minute, idempotent: true},
	methodFence:   {roles: coordinator, timeout: 40 * time.Second, idempotent: true},
	// Volumes call Check on each other before they delete erasure-coded pieces.
	methodCheck:   {roles: volume | coordinator, timeout: 2 * time.Minute, idempotent: true},
	methodDigests: {roles: coordinator, timeout: 2 * time.Minute, idempotent: true},
	methodCompact: {roles: coordinator, timeout: time.Hour, idempotent: true},

	methodPropose:   {roles: gateway | coordinator, timeout: 10 * time.Second, streamed: true},
	methodPropSome:  {roles: gateway | coordinator, timeout: 10 * time.Second, streamed: true},
	methodRead:      {roles: gateway | volume | coordinator, timeout: 10 * time.Second, idempotent: true, streamed: true},
	methodReadSome:  {roles: gateway | volume | coordinator, timeout: 10 * time.Second, idempotent: true, streamed: true},
	methodRunStates: {roles: volume | coordinator, timeout: 10 * time.Second, idempotent: true},
	methodStatus:    {roles: gateway | volume | coordinator, timeout: 2 * time.Second, idempotent: true},
	methodConfirm:   {roles: coordinator, timeout: 2 * time.Second, idempotent: true, streamed: true},
	methodJoin:      {roles: gateway | volume | coordinator, timeout: 10 * time.Second, idempotent: true},
	methodHeartbeat: {roles: volume, timeout: 5 * time.Second, idempotent: true},
	methodNodes:     {roles: gateway | volume | coordinator, timeout: 5 * time.Second, idempotent: true},
	methodReport:    {roles: gateway | volume, timeout: 10 * time.Second, idempotent: true},
	methodAdmin:     {roles: gateway | coordinator, timeout: 30 * time.Second},

	methodAsk:    {roles: gateway | coordinator, timeout: 10 * time.Second},
	methodPoll:   {roles: gateway, timeout: pollWait + 10*time.Second},
	methodAnswer: {roles: gateway, timeout: 10 * time.Second, idempotent: true},
}

// timeoutUnlisted is the timeout for a method that is not in rules. A Server refuses such calls
// anyway.
const timeoutUnlisted = 10 * time.Second

// opOf returns the name of a method for error messages, such as "rpc.Volume.Prepare".
func opOf(method string) string {
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	return "rpc." + service[strings.LastIndexByte(service, '.')+1:] + "." + name
}

func timeoutOf(method string) time.Duration {
	if r, ok := rules[method]; ok {
		return r.timeout
	}
	return timeoutUnlisted
}
