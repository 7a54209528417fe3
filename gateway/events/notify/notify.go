// Package notify implements S3 bucket notifications. [Service.Prepare] checks a bucket's
// notification configuration against the gateway's targets, and the workers of [Service.Kind] turn
// the bucket's change feed into messages for those targets.
//
// Targets are defined in a gateway's settings, so the gateways of a cluster may have different
// ones. A bucket has one worker for each target that it uses. The worker is named after the target,
// and runs on a gateway that has the target.
//
// Begin reading at prepare.go for the configuration, and at worker.go for the delivery.
package notify

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/gateway/events/event"
	"minikv/gateway/events/notify/sender"
	"minikv/gateway/metadata"
	"minikv/internal/client/egress"
	"minikv/internal/config/notifyconfig"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// Config is the configuration of a Service.
type Config struct {
	Meta     metadata.Store
	Accounts *iam.Directory
	Region   string         // default for buckets without a region
	Endpoint string         // the public URL of the S3 API; may be empty
	Reach    egress.Options // restricts the addresses of targets
	Log      *zap.Logger
}

// Service holds the notification targets of a gateway. It is safe for concurrent use. A nil Service
// has no targets, and supports only Prepare, Satisfies, DeploymentID and MinIOARNs.
type Service struct {
	Config
	targets atomic.Pointer[targetSet] // never nil

	mu     sync.Mutex // serializes SetTargets and Close
	closed bool
}

// targetSet holds the targets from one load of the settings.
type targetSet struct {
	all      []*sender.Sender
	replaced chan struct{} // closed when another targetSet replaces this one
}

// New returns a Service without targets.
func New(cfg Config) *Service {
	s := &Service{Config: cfg}
	s.targets.Store(&targetSet{replaced: make(chan struct{})})
	return s
}

func (s *Service) senders() []*sender.Sender {
	if s == nil {
		return nil
	}
	return s.targets.Load().all
}

// target returns the target whose id is NAME:TYPE, or nil if this gateway does not have it.
func (s *Service) target(id string) *sender.Sender {
	name, targetType, _ := strings.Cut(id, ":")
	for _, t := range s.senders() {
		if t.Name == name && t.Type == targetType {
			return t
		}
	}
	return nil
}

// SetTargets replaces the targets. Unchanged targets keep their connections.
func (s *Service) SetTargets(targets []notifyconfig.Target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.replace(targets)
	}
}

// Close closes the connections to all targets. Call it after the workers have stopped.
func (s *Service) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.replace(nil)
}

func (s *Service) replace(defined []notifyconfig.Target) {
	old, next := s.senders(), make([]*sender.Sender, len(defined))
	for i, t := range defined {
		if next[i] = s.target(t.ID()); next[i] == nil || !reflect.DeepEqual(next[i].Target, t) {
			next[i] = sender.New(t, s.Reach)
			s.Log.Info("notification target", zap.String("arn", minioARN(&t)), zap.String("address", t.Address()))
		}
	}
	close(s.targets.Swap(&targetSet{next, make(chan struct{})}).replaced)
	for _, t := range old {
		if !slices.Contains(next, t) {
			t.Close()
		}
	}
}

// Satisfies reports whether the gateway already has the target that an `mc admin config set`
// command describes, with the same values.
func (s *Service) Satisfies(c notifyconfig.MinIOCommand) bool {
	own := s.target(c.ID + ":" + c.Type)
	return own != nil && c.Keeps(own.Target)
}

// DeploymentID returns the store's id in the form that is shown to MinIO's clients.
func (s *Service) DeploymentID() string {
	if s == nil {
		return ""
	}
	return hex.EncodeToString(s.Meta.Layout().GetCluster().GetId())
}

func minioARN(t *notifyconfig.Target) string { return "arn:minio:sqs::" + t.ID() }

// MinIOARNs returns the ARNs of the targets in MinIO's form.
func (s *Service) MinIOARNs() (all []string) {
	for _, t := range s.senders() {
		all = append(all, minioARN(&t.Target))
	}
	return all
}

// Targets describes the targets, without their secrets.
func (s *Service) Targets(rootAccountID string) []ops.NotifyTarget {
	var all []ops.NotifyTarget
	for _, t := range s.senders() {
		d := ops.NotifyTarget{
			ID: t.ID(), Name: t.Name, Type: t.Type, Address: t.Address(), Format: t.Format, Accounts: t.Accounts,
			Source: "notify.targets", MinIOARN: minioARN(&t.Target),
		}
		if t.FromMinIO {
			d.Source = notifyconfig.MinIOPrefix + "*"
		}
		if len(s.targetsNamed(t.Name, "")) == 1 {
			d.ARN = "arn:aws:sqs:" + s.Region + ":" + rootAccountID + ":" + t.Name
		}
		all = append(all, d)
	}
	return all
}

// targetsNamed returns the targets with the given name and type. An empty targetType matches all
// types.
func (s *Service) targetsNamed(name, targetType string) (found []*sender.Sender) {
	for _, t := range s.senders() {
		if t.Name == name && (targetType == "" || t.Type == targetType) {
			found = append(found, t)
		}
	}
	return found
}

// mayUse reports whether the buckets of an account may send to a target.
func (s *Service) mayUse(owner string, t *sender.Sender) bool {
	if slices.Contains(t.Accounts, notifyconfig.AnyAccount) {
		return true
	}
	a := s.Accounts.ByID(owner)
	return a != nil && (a.Root || slices.Contains(t.Accounts, a.AccountID))
}

// Test sends a test event to the target whose id is NAME:TYPE. It returns errs.NoSuchKey if this
// gateway does not have the target.
func (s *Service) Test(ctx context.Context, id string) error {
	t := s.target(id)
	if t == nil {
		return errs.E("notify.Test", errs.NoSuchKey, "this gateway does not have the target")
	}
	if s.isolated() {
		return errs.E("notify.Test", errs.InvalidRequest,
			"the store was restored from a repository, and contacts no notification target until you run minikv resume --yes")
	}
	return t.Send(ctx, testEvent("", rand.Text(), ""))
}

// isolated reports whether the store is a restored copy, whose targets may be those of the
// original.
func (s *Service) isolated() bool { return s != nil && s.Meta.Layout().GetCluster().GetIsolated() }

// testEvent is the message with which AWS checks a destination.
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/notification-content-structure.html
func testEvent(bucket, requestID, hostID string) *sender.Message {
	const name = "s3:TestEvent"
	// Marshaling a struct of strings cannot fail.
	body, _ := json.Marshal(struct{ Service, Event, Time, Bucket, RequestId, HostId string }{
		"Amazon S3", name, time.Now().UTC().Format(event.TimeFormat), bucket, requestID, hostID,
	})
	return &sender.Message{ID: rand.Text(), Bucket: bucket, Event: name, Body: body}
}
