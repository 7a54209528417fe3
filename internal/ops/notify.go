package ops

// Operations on the targets of bucket notifications. The node that receives one asks all gateways.
var (
	NotifyTargets = newOp[None, NotifyTargetsAnswer](Spec{
		Name: "notify/targets", Kind: Ask, Place: Here, Right: RightServerInfo,
		Description: "Returns the notification targets of all gateways, with their ARNs and without secrets.",
	})
	NotifyTest = newOp[NotifyTestRequest, NotifyTestAnswer](Spec{
		Name: "notify/test", Kind: Do, Place: Here,
		Description: "Sends a test event to a notification target from each gateway.",
	})
)

// NotifyTargetsAnswer lists the notification targets of all gateways.
type NotifyTargetsAnswer struct {
	Targets  []NotifyTarget `json:"targets"`  // sorted by ID; a target that gateways define differently appears once for each definition
	Gateways []string       `json:"gateways"` // names of the gateways that answered
	Missing  []MissingNode  `json:"missing"`  // gateways that did not answer
}

// NotifyTarget is a server that can receive bucket notifications.
type NotifyTarget struct {
	ID       string   `json:"id"`                 // NAME:TYPE; its workers are named notify/ID
	Name     string   `json:"name"`               // name of the target
	Type     string   `json:"type"`               // webhook, sqs, nats, kafka or amqp
	Address  string   `json:"address"`            // where it is, without credentials and without the path of a webhook
	Format   string   `json:"format"`             // of its messages: aws or minio
	Accounts []string `json:"accounts,omitempty"` // IDs of the accounts that may use it besides root's, or "*"
	Source   string   `json:"source"`             // notify.targets or MINIO_NOTIFY_*
	ARN      string   `json:"arn,omitempty"`      // its ARN in the form of AWS; absent if a target of another type has the same name
	MinIOARN string   `json:"minio_arn"`          // its ARN in the form of MinIO
	Gateways []string `json:"gateways"`           // names of the gateways that define it this way
}

// NotifyTestRequest names the target that gets a test event from each gateway.
type NotifyTestRequest struct {
	Target string `json:"target"` // its name, ID or ARN
}

// NotifyTestAnswer has the results of a test.
type NotifyTestAnswer struct {
	Target  string             `json:"target"`  // ID of the target
	Results []NotifyTestResult `json:"results"` // one for each gateway, including those that lack the target or did not answer
}

// NotifyTestResult is the result at one gateway.
type NotifyTestResult struct {
	Gateway    string  `json:"gateway"`         // name of the gateway
	DurationMs float64 `json:"duration_ms"`     // time until the acknowledgement or the failure, in milliseconds
	Error      string  `json:"error,omitempty"` // why the event was not delivered; absent if it was
}

// Names reports whether a text is the target's name, its ID or one of its ARNs.
func (t *NotifyTarget) Names(text string) bool {
	return text != "" && (text == t.Name || text == t.ID || text == t.ARN || text == t.MinIOARN)
}
