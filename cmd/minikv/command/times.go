package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"minikv/cmd/minikv/client"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/units"
)

const (
	timeHelp = `A time is a date such as 2026-12-25 (UTC), a time with a zone such as 2026-12-25T18:30:00Z, a local ` +
		`time such as "2026-12-25 18:30" or "yesterday 18:30", or an age such as 90m or "5 minutes ago".`
	momentHelp = "A moment is the name of a snapshot, the id of a restore job for the state before that job, or a " +
		"time, which means the beginning of its second. " + timeHelp

	millisLayout = "2006-01-02T15:04:05.000Z07:00"
)

// timeText formats a time in UTC, in a form that every command reads.
func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// utcText is timeText for a Unix time in milliseconds. It returns "-" for 0.
func utcText(ms int64) string {
	if ms == 0 {
		return "-"
	}
	return timeText(time.UnixMilli(ms))
}

// parseTime parses a time. It echoes a local time on standard error, because the user may have
// copied it from a place with another zone.
func (e *env) parseTime(text string, now time.Time) (units.Time, error) {
	t, err := units.ParseTime(text, now)
	if t.Local {
		fmt.Fprintf(e.err, "minikv: %q is read as local time (%s): %s\n", text, t.At.Format("MST, -07:00"), timeText(t.At))
	}
	return t, err
}

// timeFlag parses the value of the named flag. It returns the zero time for an empty value.
func (e *env) timeFlag(name, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	t, err := e.parseTime(text, time.Now())
	if err != nil {
		return t.At, usagef("--%s: %w", name, err)
	}
	return t.At, nil
}

// resolveMoments rewrites moments of a bucket, or of all buckets if it is empty, in the forms that
// servers of every release read. An age stays an age, so that the server's clock decides.
func (e *env) resolveMoments(ctx context.Context, cl *client.Client, bucket string, moments ...*string) error {
	now := time.Now()
	for _, text := range moments {
		if *text == "" || strings.EqualFold(*text, "now") {
			*text = strings.ToLower(*text)
			continue
		}
		if m, err := object.ParseMoment(strings.ToLower(*text)); err == nil {
			_, notTime := units.ParseTime(m.Snapshot, now)
			if notTime != nil || mayBeSnapshot(ctx, cl, bucket, m.Snapshot) {
				continue
			}
		}
		switch t, err := e.parseTime(*text, now); {
		case err != nil:
			return usagef("%w; a moment can also be the name of a snapshot or the id of a restore job", err)
		case t.Relative:
			*text = now.Sub(t.At).String()
		default:
			*text = t.At.UTC().Format(time.RFC3339Nano)
		}
	}
	return nil
}

// mayBeSnapshot reports whether a word such as yesterday may name a snapshot of the bucket, or of
// any bucket if that is empty. If the snapshots cannot be listed, it may: the server then refuses
// an unknown name, whereas a wrong time would be restored.
func mayBeSnapshot(ctx context.Context, cl *client.Client, bucket, name string) bool {
	status, err := undoStatus(ctx, cl, bucket)
	return err != nil || slices.ContainsFunc(status.Buckets, func(b ops.BucketState) bool {
		if b.SnapshotCount == 0 {
			return false
		}
		a, err := ops.Call(ctx, cl, ops.SnapshotList, &ops.SnapshotListRequest{Bucket: b.Bucket}, nil)
		return err != nil || b.DeletedMs != 0 || slices.ContainsFunc(a.Snapshots, func(s ops.Snapshot) bool { return s.Name == name })
	})
}

// expiresFlag adds the flag --expires to c, which takes a lifetime or the time at which it ends.
func (e *env) expiresFlag(c *cobra.Command, value time.Duration, usage string) *time.Duration {
	d := c.Flags().Duration("expires", value, usage)
	f := c.Flag("expires")
	f.Value = lifetime{f.Value, e}
	typeFlags(c, "duration", "expires")
	return d
}

// lifetime is the value of a duration flag that also accepts a time in the future.
type lifetime struct {
	pflag.Value
	e *env
}

func (lifetime) Type() string { return "lifetime" }

func (v lifetime) Set(text string) error {
	d, err := units.ParseDuration(text)
	if err == nil {
		return v.Value.Set(d.String())
	}
	now := time.Now()
	end, notTime := v.e.parseTime(text, now)
	switch {
	case notTime != nil && strings.ContainsAny(text, "-:/"):
		return notTime
	case notTime != nil:
		return err
	case !end.At.After(now):
		return fmt.Errorf("%s is not in the future; give a later time, or a duration such as 7d", timeText(end.At))
	}
	return v.Value.Set(end.At.Sub(now).String())
}
