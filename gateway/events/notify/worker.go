package notify

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/events/event"
	"minikv/gateway/events/feed"
	"minikv/gateway/events/notify/sender"
	"minikv/internal/config/notifyconfig"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Kind returns the feed.Kind of the workers that deliver notifications.
func (s *Service) Kind() feed.Kind {
	return feed.Kind{
		Name: bucketconfig.NotificationWorkers,
		CanRun: func(row *metapb.WorkerRow) error {
			if _, id, _ := strings.Cut(row.Name, "/"); s.target(id) == nil {
				return missingTargetError(id)
			}
			return nil
		},
		Open: func(_ context.Context, d *feed.Delivery) (feed.Sender, error) {
			w := &worker{service: s, id: d.Target()}
			return feed.Sender{Configure: w.configure, Send: w.send, Run: w.watchTarget}, nil
		},
	}
}

// worker sends the events of one bucket to one target.
type worker struct {
	service *Service
	id      string // the target's id, NAME:TYPE
	config  atomic.Pointer[workerConfig]
}

type workerConfig struct {
	bucket *metapb.BucketRow
	rules  []bucketconfig.NotificationRule // only the rules that name the worker's target
}

func missingTargetError(id string) error {
	return errs.E("notify", errs.Unsupported, "no running gateway has the target %s; define it in notify.targets or "+
		"MINIO_NOTIFY_* variables, or remove the bucket's rule", id)
}

// watchTarget returns an error when a reload of the settings removes the worker's target. The error
// ends the run, so that another gateway can take over.
func (w *worker) watchTarget(ctx context.Context) error {
	for {
		changed := w.service.targets.Load().replaced
		if w.service.target(w.id) == nil {
			return missingTargetError(w.id)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

func (w *worker) configure(b *feed.Bucket) error {
	c := &workerConfig{bucket: b.Row}
	if text := b.Document(bucketconfig.NotificationName); text != nil {
		set := bucketconfig.Set{}
		if err := set.Stored(bucketconfig.NotificationName, text); err != nil {
			return err
		}
		name, targetType, _ := strings.Cut(w.id, ":")
		c.rules = slices.DeleteFunc(set[bucketconfig.NotificationName].(*bucketconfig.Notification).Rules,
			func(r bucketconfig.NotificationRule) bool { return !r.Names(name, targetType) })
	}
	w.config.Store(c)
	return nil
}

// send sends at most one event for a change, for the first rule that matches it. It returns
// feed.Ignored if no rule matches.
func (w *worker) send(ctx context.Context, change feed.Change) error {
	s := w.service
	c := w.config.Load()
	row := change.ChangeRow
	// The target is looked up for each change, because a reload may have replaced it.
	t := s.target(w.id)
	if t == nil {
		return missingTargetError(w.id)
	}
	awsName := event.Name(row)
	name, encode := awsName, event.AWSMessage
	if t.Format == notifyconfig.FormatMinIO {
		name, encode = event.MinIOName(row), event.MinIOMessage
	}
	i := slices.IndexFunc(c.rules, func(r bucketconfig.NotificationRule) bool {
		return r.MatchesKey(row.Key) && slices.ContainsFunc(r.Events, func(pattern string) bool {
			return event.Matches(pattern, name) || event.Matches(pattern, awsName)
		})
	})
	if i < 0 {
		return feed.Ignored
	}
	if !s.mayUse(c.bucket.Owner, t) {
		return errs.E("notify", errs.AccessDenied, "the bucket's account may not use the target %s; add it to the target's accounts, or remove the bucket's rule", w.id)
	}
	id := sha256.Sum256(fmt.Appendf(nil, "%s %x %x %d %d", w.id, c.bucket.Id, row.Stamp, row.Number, row.TimeMs))
	return t.Send(ctx, &sender.Message{
		ID: hex.EncodeToString(id[:16]), Bucket: c.bucket.Name, Key: row.Key, Event: name,
		Body: encode(row, event.Source{
			Region: cmp.Or(c.bucket.Region, s.Region), Bucket: c.bucket.Name, Owner: c.bucket.Owner, ConfigurationID: c.rules[i].ID,
			Endpoint: s.Endpoint, DeploymentID: s.DeploymentID(),
		}),
	})
}
