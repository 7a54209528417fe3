package clusterops

import (
	"context"
	"fmt"
	"io"
	"time"

	"minikv/coordinator"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// ResumeCheck lets the node's other roles refuse the end of the pause after a restore.
type ResumeCheck interface {
	CheckResume(context.Context) error
}

func checkResume(ctx context.Context, check ResumeCheck) error {
	if check == nil {
		return nil
	}
	return check.CheckResume(ctx)
}

func backupOps(c *coordinator.Coordinator, check ResumeCheck) []ops.Handler {
	return []ops.Handler{
		ops.HandleBytes(ops.Backup, func(ctx context.Context, _ *ops.None, w io.Writer) error {
			return retryAtLeader(c.Backup(ctx, w))
		}),
		ops.Handle(ops.Resume, func(ctx context.Context, q *ops.ResumeRequest, _ ops.Progress) (*ops.ResumeAnswer, error) {
			if q.KeepUnreferenced && q.DiscardMoved {
				return nil, errs.E("", errs.Invalid, "--keep-unreferenced keeps the data that --discard-moved deletes: use only one of them")
			}
			if !q.KeepUnreferenced && !q.DiscardMoved {
				if err := checkResume(ctx, check); err != nil {
					return nil, err
				}
			}
			err := c.ResumeExpiry(ctx)
			if err == nil && !q.KeepUnreferenced {
				err = c.ResumeCollection(ctx)
			}
			return &ops.ResumeAnswer{CollectionPaused: c.LastLayout().GetCluster().GetKeep()}, err
		}),
	}
}

// askBackups returns the leader's state of the backups. It returns nil if none are configured.
func askBackups(ctx context.Context, d *ops.Dispatcher, cfg *config.Config) *ops.RepoStatusAnswer {
	ctx, cancel := context.WithTimeout(ctx, cfg.ElectionTimeout.ScaleStatus(2*statusMax))
	defer cancel()
	a, err := ops.Call(ctx, d.Once(), ops.RepoStatus, &ops.None{}, nil)
	switch {
	case err == nil && a.Repository != "":
		return a
	case !cfg.Backup.On():
		return nil
	}
	r := new(report)
	if err == nil {
		r.add(ops.ProblemBackupFailing, "no backups are made, because the leader lacks the setting backup.to")
	}
	return &ops.RepoStatusAnswer{Repository: cfg.Backup.To.String(), Problems: r.problems}
}

func describeBackups(a *ops.StatusAnswer, backups *ops.RepoStatusAnswer) {
	if backups != nil {
		a.Backup = backups
		if a.CollectionPaused {
			a.Notes = append(a.Notes, "the store was restored: no backup in its repository expires until you run minikv resume --yes")
		}
		(&report{append(a.Problems, backups.Problems...)}).conclude(a)
	}
}

// expiryNotes returns status notes that explain why objects do not expire or blobs are not garbage
// collected on time.
func expiryNotes(a *ops.StatusAnswer, now time.Time) (notes []string) {
	if a.ExpiryPaused {
		notes = append(notes,
			"the store was restored: nothing expires (lifecycle rules, TTLs, incomplete uploads) until you run minikv resume --yes",
			"the restore brought back the access keys, users, KMS keys, sessions (temporary credentials), policies and lifecycle rules of the "+
				"backup, and lost the retentions and legal holds that were set after it: check them first")
	}
	if a.CollectionPaused {
		notes = append(notes, "the store was restored: unreferenced blobs, such as those written after the backup, are kept until you run minikv resume --yes")
	}
	if l := a.Lifecycle; l != nil && l.Bucket != "" && now.Sub(time.UnixMilli(l.StartedMs)) > 24*time.Hour {
		notes = append(notes, fmt.Sprintf("lifecycle rules are behind schedule: the pass that began %s has not finished, and is at bucket %s",
			time.UnixMilli(l.StartedMs).UTC().Format("2006-01-02 15:04 MST"), l.Bucket))
	}
	return notes
}
