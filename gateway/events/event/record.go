package event

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/textproto"
	"net/url"
	"strings"
	"time"

	"minikv/internal/digest"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Source holds the values of a record that do not come from the change itself.
type Source struct {
	Region          string
	Bucket          string
	Owner           string // the bucket's owner
	ConfigurationID string // ID of the notification rule that matched
	Endpoint        string // URL of the store, for MinIO's format; may be empty
	DeploymentID    string // as shown by `mc admin info`, for MinIO's format
}

// Record is an S3 event record.
type Record struct {
	EventVersion      string            `json:"eventVersion"`
	EventSource       string            `json:"eventSource"`
	AWSRegion         string            `json:"awsRegion"`
	EventTime         string            `json:"eventTime"`
	EventName         string            `json:"eventName"`
	UserIdentity      Identity          `json:"userIdentity"`
	RequestParameters RequestParameters `json:"requestParameters"`
	ResponseElements  ResponseElements  `json:"responseElements"`
	S3                Entity            `json:"s3"`
	Source            *Client           `json:"source,omitempty"`             // only in MinIO's format
	Lifecycle         *LifecycleData    `json:"lifecycleEventData,omitempty"` // only in AWS's format
}

// Identity names a caller or an owner.
type Identity struct {
	PrincipalID string `json:"principalId"`
}

// RequestParameters describe the request that made a change.
type RequestParameters struct {
	PrincipalID     string `json:"principalId,omitempty"`
	Region          string `json:"region,omitempty"`
	SourceIPAddress string `json:"sourceIPAddress"`
}

// ResponseElements identify the request that made a change, and the store that served it.
type ResponseElements struct {
	RequestID  string `json:"x-amz-request-id"`
	HostID     string `json:"x-amz-id-2"`
	Endpoint   string `json:"x-minio-origin-endpoint,omitempty"`
	Deployment string `json:"x-minio-deployment-id,omitempty"`
}

// Entity names the bucket and the object that an event is about.
type Entity struct {
	SchemaVersion   string `json:"s3SchemaVersion"`
	ConfigurationID string `json:"configurationId"`
	Bucket          Bucket `json:"bucket"`
	Object          Object `json:"object"`
}

// Bucket is the bucket of an Entity.
type Bucket struct {
	Name          string   `json:"name"`
	OwnerIdentity Identity `json:"ownerIdentity"`
	ARN           string   `json:"arn"`
}

// Object is the object of an Entity.
type Object struct {
	Key          string            `json:"key"`
	Size         *uint64           `json:"size,omitempty"`
	ETag         string            `json:"eTag,omitempty"`
	ContentType  string            `json:"contentType,omitempty"`
	UserMetadata map[string]string `json:"userMetadata,omitempty"`
	VersionID    string            `json:"versionId,omitempty"`
	Sequencer    string            `json:"sequencer"`
}

// Client is the sender of the request that made a change.
type Client struct {
	Host      string `json:"host"`
	Port      string `json:"port"`
	UserAgent string `json:"userAgent"`
}

// LifecycleData holds the new storage class in the event of a lifecycle transition.
type LifecycleData struct {
	Transition struct {
		StorageClass string `json:"destinationStorageClass"`
	} `json:"transitionEventData"`
}

// TimeFormat is the layout of the times in events, which are in UTC.
const TimeFormat = "2006-01-02T15:04:05.000Z"

// lifecycleService is the principal and the source address that AWS reports for lifecycle actions.
const lifecycleService = "s3.amazonaws.com"

// HasObject reports whether a change concerns an object that exists after the change, as opposed to
// a delete marker or a removed version.
func HasObject(c *metapb.ChangeRow) bool { return !c.DeleteMarker && byKind[c.Kind] != removed }

// ShowsAttributes reports whether an event may include the content type and user metadata of a
// change's object. It is false for SSE-C objects, because reading their metadata requires the
// customer's key.
func ShowsAttributes(c *metapb.ChangeRow) bool {
	return HasObject(c) && c.Attributes != nil && c.SealKind != object.SealedByCustomer
}

// commonRecord returns a Record with the fields that the AWS and MinIO formats share.
func commonRecord(c *metapb.ChangeRow, s Source) Record {
	accessKey, _, _ := strings.Cut(c.By, " ")
	r := Record{
		AWSRegion: s.Region, EventTime: time.UnixMilli(c.TimeMs).UTC().Format(TimeFormat), UserIdentity: Identity{accessKey},
		RequestParameters: RequestParameters{SourceIPAddress: c.Client.GetAddress()},
		ResponseElements:  ResponseElements{RequestID: c.Client.GetRequestId(), HostID: c.Client.GetRequestId()},
		S3: Entity{
			SchemaVersion: "1.0", ConfigurationID: s.ConfigurationID,
			Bucket: Bucket{Name: s.Bucket, OwnerIdentity: Identity{s.Owner}, ARN: "arn:aws:s3:::" + s.Bucket},
			// The sequencer must always increase. The stamp keeps rising after a backup is restored, and the
			// number orders the changes of one operation.
			Object: Object{Sequencer: fmt.Sprintf("%X%016X", c.Stamp, c.Number)},
		},
	}
	o := &r.S3.Object
	if HasObject(c) {
		o.Size, o.ETag = &c.Size, digest.ETagOf(c.Etag, c.EtagParts).String()
	}
	if c.Versioned {
		r.S3.Object.VersionID = object.VersionID(c)
	}
	return r
}

// AWS returns the record of a change as Amazon S3 sends it.
func AWS(c *metapb.ChangeRow, s Source) Record {
	r := commonRecord(c, s)
	r.EventSource, r.EventVersion = "aws:s3", "2.3"
	r.EventName = strings.TrimPrefix(Name(c), "s3:")
	if strings.HasPrefix(r.EventName, "ObjectCreated:") || strings.HasPrefix(r.EventName, "ObjectRemoved:") {
		r.EventVersion = "2.1"
	}
	r.S3.Object.Key = strings.ReplaceAll(url.QueryEscape(c.Key), "%2F", "/")
	r.UserIdentity.PrincipalID = cmp.Or(r.UserIdentity.PrincipalID, "Anonymous")
	if c.Lifecycle {
		r.UserIdentity.PrincipalID, r.RequestParameters.SourceIPAddress = lifecycleService, lifecycleService
	}
	if c.Kind == metapb.ChangeKind_CHANGE_TRANSITION {
		r.Lifecycle = new(LifecycleData)
		r.Lifecycle.Transition.StorageClass = c.Attributes.GetStorageClass()
	}
	return r
}

// MinIO returns the record of a change as MinIO sends it to a target.
func MinIO(c *metapb.ChangeRow, s Source) Record {
	r := commonRecord(c, s)
	r.EventSource, r.EventVersion = "minio:s3", "2.0"
	r.EventName = MinIOName(c)
	r.Source = &Client{Host: c.Client.GetAddress(), UserAgent: c.Client.GetUserAgent()}
	// MinIO reports the user who owns the access key as the principal.
	if strings.Contains(c.By, " ") {
		withoutAccount := c.By
		if i := strings.LastIndexByte(c.By, ':'); i >= 0 {
			withoutAccount = c.By[:i]
		}
		_, r.UserIdentity.PrincipalID = object.CutActor(withoutAccount)
	}
	switch {
	case c.Kind == metapb.ChangeKind_CHANGE_TRANSITION:
		r.Source.UserAgent = "Internal: [ILM-Transition]"
	case c.Lifecycle:
		r.Source.UserAgent = "Internal: [ILM-Expiry]"
	}
	r.RequestParameters.PrincipalID, r.RequestParameters.Region = r.UserIdentity.PrincipalID, s.Region
	r.ResponseElements.Endpoint, r.ResponseElements.Deployment = s.Endpoint, s.DeploymentID
	r.S3.ConfigurationID = cmp.Or(s.ConfigurationID, "Config")
	// MinIO's buckets have no owners, so the caller is reported as the owner.
	r.S3.Bucket.OwnerIdentity.PrincipalID = cmp.Or(r.UserIdentity.PrincipalID, s.Owner)
	o := &r.S3.Object
	o.Key = url.QueryEscape(c.Key)
	if ShowsAttributes(c) {
		o.ContentType, o.UserMetadata = c.Attributes.ContentType, minioMetadata(c.Attributes)
	}
	return r
}

// minioMetadata returns the headers that are stored with an object, in MinIO's spelling.
func minioMetadata(a *metapb.Attributes) map[string]string {
	all := map[string]string{
		"content-type": a.ContentType, "content-encoding": a.ContentEncoding, "content-language": a.ContentLanguage,
		"content-disposition": a.ContentDisposition, "cache-control": a.CacheControl, "x-amz-storage-class": a.StorageClass,
	}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	for _, p := range a.UserMetadata {
		all[textproto.CanonicalMIMEHeaderKey("x-amz-meta-"+p.Name)] = p.Value
	}
	return all
}

// AWSMessage returns the JSON message for a change in the format of Amazon S3.
func AWSMessage(c *metapb.ChangeRow, s Source) []byte { return Message(AWS(c, s)) }

// Message returns the JSON message {"Records":[...]}.
func Message(records ...Record) []byte {
	return encode(struct{ Records []Record }{records})
}

// MinIOMessage returns the JSON message for a change in MinIO's format.
func MinIOMessage(c *metapb.ChangeRow, s Source) []byte {
	return encode(struct {
		EventName, Key string
		Records        []Record
	}{MinIOName(c), s.Bucket + "/" + c.Key, []Record{MinIO(c, s)}})
}

func encode(message any) []byte {
	text, _ := json.Marshal(message) // marshaling strings, numbers and string maps cannot fail
	return text
}
