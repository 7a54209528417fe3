package minioapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/replication"
	"minikv/gateway/s3"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// This file serves the calls with which `mc replicate` manages the remotes of a bucket.

// remoteCalls maps the admin calls for replication remotes to their HTTP methods.
var remoteCalls = map[string]string{
	"set-remote-target": http.MethodPut, "list-remote-targets": http.MethodGet, "remove-remote-target": http.MethodDelete,
}

// remoteTarget is a replication remote in the format of MinIO's clients. Their settings for health
// checks and proxying have no meaning here, because minikv never forwards a request to a remote.
type remoteTarget struct {
	SourceBucket string `json:"sourcebucket"`
	Endpoint     string `json:"endpoint"`
	Secure       bool   `json:"secure"`
	TargetBucket string `json:"targetbucket"`
	Credentials  struct {
		AccessKey    string `json:"accessKey"`
		SecretKey    string `json:"secretKey,omitempty"`
		SessionToken string `json:"sessionToken,omitempty"`
	} `json:"credentials"`
	Path         string `json:"path"` // "off" selects virtual-hosted-style requests.
	API          string `json:"api"`
	ARN          string `json:"arn"`
	Type         string `json:"type"`
	Region       string `json:"region"`
	Bandwidth    int64  `json:"bandwidthlimit"`
	Sync         bool   `json:"replicationSync"`
	Edge         bool   `json:"edge"`
	DisableProxy bool   `json:"disableProxy"`
	Online       bool   `json:"isOnline"`
}

const remoteType = "replication"

func (t *remoteTarget) url() string {
	if t.Secure {
		return "https://" + t.Endpoint
	}
	return "http://" + t.Endpoint
}

func (c *call) serveRemoteCall(name, query string, body []byte) error {
	c.Operation = "MinIOAdmin:" + name
	params, err := url.ParseQuery(query)
	switch {
	case c.HTTP.Method != remoteCalls[name]:
		return s3.NewError(s3.CodeMethodNotAllowed, "")
	case err != nil:
		return s3.NewError(s3.CodeInvalidArgument, "Cannot parse the query string.")
	}
	op := ops.RemoteSet.Spec
	if c.HTTP.Method == http.MethodGet {
		op = ops.RemoteList.Spec
	}
	ctx, err := c.AuthorizeAdmin(c.Port.Directory, op)
	if err != nil {
		return err
	}
	if c.Port.Replication == nil {
		return s3.NewError(s3.CodeNotImplemented, "This server does not replicate buckets.")
	}
	var answer any
	scope := ops.ReplicationScope{Bucket: params.Get("bucket"), Remote: params.Get("arn")}
	switch c.HTTP.Method {
	case http.MethodGet:
		answer, err = c.listRemotes(ctx, &scope)
	case http.MethodPut:
		answer, err = c.setRemote(ctx, params, body)
	default:
		_, err = c.Port.Replication.RemoveRemote(ctx, &scope)
	}
	if err != nil {
		return replication.MinIOError(err)
	}
	return c.sendMinIO(minioCall{noContent: answer == nil}, nil, answer)
}

func (c *call) listRemotes(ctx context.Context, scope *ops.ReplicationScope) ([]remoteTarget, error) {
	list, err := c.Port.Replication.Remotes(ctx, scope)
	if err != nil {
		return nil, err
	}
	status, err := c.Port.Replication.Status(ctx, scope)
	targets := make([]remoteTarget, len(list.Remotes))
	for i, r := range list.Remotes {
		t := &targets[i]
		*t = remoteTarget{
			SourceBucket: r.Bucket, TargetBucket: r.RemoteBucket, Path: "on", API: "s3v4", ARN: r.ARN, Type: remoteType, Region: r.Region,
			Bandwidth: r.Bandwidth, DisableProxy: true, Secure: strings.HasPrefix(r.Endpoint, "https:"),
			Online: !slices.ContainsFunc(status.Replications, func(s ops.Replication) bool {
				return s.Bucket == r.Bucket && s.Remote == r.Name && s.State == ops.ReplicationFailing
			}),
		}
		_, t.Endpoint, _ = strings.Cut(r.Endpoint, "://")
		t.Credentials.AccessKey = r.AccessKey
		if r.VirtualHost {
			t.Path = "off"
		}
	}
	return targets, err
}

// setRemote adds or updates a remote, and returns its ARN.
func (c *call) setRemote(ctx context.Context, params url.Values, body []byte) (string, error) {
	body, _, err := minioadmin.Open(ctx, c.Found.Secret, nil, body)
	var t remoteTarget
	switch {
	case errors.Is(err, minioadmin.ErrSealed):
		return "", s3.NewError(s3.CodeInvalidRequest, "Cannot read the request: "+err.Error()+".")
	case err != nil:
		return "", err
	case json.Unmarshal(body, &t) != nil:
		return "", s3.NewError(s3.CodeInvalidRequest, "The remote target is not valid JSON.")
	case t.Sync:
		return "", s3.NewError(s3.CodeNotImplemented, "Synchronous replication (--sync) is not implemented: no write waits for a remote.")
	case t.Edge || t.Type != remoteType:
		return "", s3.NewError(s3.CodeNotImplemented, "Only remote targets of the type replication are implemented, without --edge.")
	case t.Credentials.SessionToken != "":
		return "", s3.NewError(s3.CodeNotImplemented, "A remote with temporary credentials is not implemented: use an access key that does not expire.")
	case params.Get("proxy") == "true" && !t.DisableProxy:
		return "", s3.NewError(s3.CodeNotImplemented, "Proxying (--proxy enable) is not implemented: reads are never passed on to a remote.")
	case params.Get("healthcheck") == "true":
		return "", s3.NewError(s3.CodeNotImplemented, "--healthcheck-seconds is not implemented: a remote that fails is retried with back-off.")
	}
	scope := ops.ReplicationScope{Bucket: params.Get("bucket"), Remote: t.ARN}
	list, err := c.Port.Replication.Remotes(ctx, &ops.ReplicationScope{Bucket: scope.Bucket})
	if err != nil {
		return "", err
	}
	// A remote that exists keeps the settings that MinIO's clients cannot express.
	i := slices.IndexFunc(list.Remotes, func(r ops.Remote) bool {
		return strings.EqualFold(r.Endpoint, t.url()) && r.RemoteBucket == t.TargetBucket
	})
	update := params.Get("update") == "true"
	var r *ops.Remote
	switch {
	case i >= 0:
		scope.Remote = list.Remotes[i].Name
		q := &ops.RemoteSetRequest{ReplicationScope: scope}
		// An update names the settings to change in its query. Adding the remote again changes those
		// that the body sets.
		if !update || params.Get("creds") == "true" {
			q.AccessKey, q.SecretKey = t.Credentials.AccessKey, t.Credentials.SecretKey
		}
		if params.Get("bandwidth") == "true" || (!update && t.Bandwidth > 0) {
			q.Bandwidth = &t.Bandwidth
		}
		if params.Get("path") == "true" || (!update && t.Path == "off") {
			q.VirtualHost = new(t.Path == "off")
		}
		r, err = c.Port.Replication.SetRemote(ctx, q)
	case update:
		return "", s3.NewError(s3.CodeInvalidRequest, "The address of a remote cannot be changed. Add a rule for the new one, and remove the old rule.")
	default:
		settings := ops.RemoteSettings{
			Endpoint: t.url(), RemoteBucket: t.TargetBucket, Region: t.Region, VirtualHost: t.Path == "off",
			AccessKey: t.Credentials.AccessKey, Bandwidth: t.Bandwidth,
		}
		q := &ops.RemoteAddRequest{Bucket: scope.Bucket, SecretKey: t.Credentials.SecretKey, RemoteSettings: settings}
		r, err = c.Port.Replication.AddRemote(ctx, q)
	}
	if err != nil {
		return "", err
	}
	return r.ARN, nil
}

// setReplicationFile imports a bucket's replication rules. The remotes that they refer to must
// already exist.
func (c *call) setReplicationFile(bucket object.Bucket, text []byte) error {
	if !strings.Contains(string(text), "<Rule>") {
		return nil // The exported bucket had no replication rules.
	}
	rules, err := bucketconfig.ParseReplication(text)
	if err != nil {
		return err
	}
	if c.Port.Replication == nil {
		return s3.NewError(s3.CodeNotImplemented, "This server does not replicate buckets.")
	}
	return c.Port.Replication.SetRules(c.WithRequester(c.HTTP.Context(), ops.RightSetBucketTarget), func() (*metapb.BucketRow, error) {
		permit, err := c.Port.Objects.Allow(c.HTTP.Context(), c.ask("s3:PutReplicationConfiguration", bucket))
		return permit.Bucket(), err
	}, rules)
}
