package backuprepo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"minikv/internal/errs"
)

// Retention selects the backups to keep: the last ones, and the newest complete one of each of the
// last days, weeks, months and years that have any. The newest backup and the newest complete one
// always stay. No backup expires by its age, so a wrong clock or a long outage cannot remove them.
type Retention struct{ Last, Daily, Weekly, Monthly, Yearly int }

// keepMax limits each count, because every backup reads the manifests of all retained ones.
const keepMax = 1000

// ParseRetention parses a list such as "last=7,daily=7,weekly=4". A plain number stands for last.
func ParseRetention(s string) (k Retention, err error) {
	counts := map[string]*int{"last": &k.Last, "daily": &k.Daily, "weekly": &k.Weekly, "monthly": &k.Monthly, "yearly": &k.Yearly}
	for item := range strings.FieldsFuncSeq(strings.ToLower(s), func(r rune) bool { return r == ',' }) {
		name, value, named := strings.Cut(item, "=")
		if !named {
			name, value = "last", item
		}
		name = strings.TrimSpace(name)
		n, err := strconv.Atoi(strings.TrimSpace(value))
		if counts[name] == nil || err != nil || n < 0 || n > keepMax {
			return k, fmt.Errorf("%q is unknown, repeated or out of range", strings.TrimSpace(item))
		}
		*counts[name] = n
		delete(counts, name)
	}
	if k == (Retention{}) {
		return k, errors.New("it would keep no backup")
	}
	return k, nil
}

// KeepSetting is the entry of Manifest.Settings by which a repository remembers its retention.
const KeepSetting = "backup.keep"

// String returns the text that ParseRetention reads.
func (k Retention) String() string {
	return fmt.Sprintf("last=%d,daily=%d,weekly=%d,monthly=%d,yearly=%d", k.Last, k.Daily, k.Weekly, k.Monthly, k.Yearly)
}

// RaiseToRemembered raises each count of k to that of the newest backup with an intact manifest.
func (r *Repository) RaiseToRemembered(ctx context.Context, s *State, k Retention) (Retention, error) {
	for _, b := range slices.Backward(s.Backups) {
		m, err := r.Manifest(ctx, b.Manifest)
		if errs.Is(err, errs.Corrupt) {
			continue
		}
		if err != nil || m.Settings[KeepSetting] == "" {
			return k, err
		}
		had, err := ParseRetention(m.Settings[KeepSetting])
		if err != nil {
			return k, errs.E("", errs.InvalidRequest, "cannot read the retention of the backup %s (%v): set backup.keep", b.ID(), err)
		}
		return Retention{
			Last: max(k.Last, had.Last), Daily: max(k.Daily, had.Daily), Weekly: max(k.Weekly, had.Weekly),
			Monthly: max(k.Monthly, had.Monthly), Yearly: max(k.Yearly, had.Yearly),
		}, nil
	}
	return k, nil
}

// apply returns the backups to keep. Both lists are oldest first. Incomplete backups have a history
// too, but never displace a complete one.
func (k Retention) apply(backups []Backup) (kept []Backup) {
	ofComplete := k.choose(backups, (*Backup).Complete)
	ofAll := k.choose(backups, func(*Backup) bool { return true })
	for i, b := range backups {
		if b.Held || ofComplete[i] || ofAll[i] {
			kept = append(kept, b)
		}
	}
	return kept
}

// choose marks the last backups, and the newest eligible one of each period.
func (k Retention) choose(backups []Backup, eligible func(*Backup) bool) []bool {
	chosen := make([]bool, len(backups))
	rules := []struct {
		count  int
		period func(time.Time) string
		seen   []string
	}{
		{count: max(1, k.Daily), period: func(t time.Time) string { return t.Format(time.DateOnly) }},
		{count: k.Weekly, period: func(t time.Time) string { return fmt.Sprint(t.ISOWeek()) }},
		{count: k.Monthly, period: func(t time.Time) string { return t.Format("2006-01") }},
		{count: k.Yearly, period: func(t time.Time) string { return t.Format("2006") }},
	}
	last := max(1, k.Last)
	for n, b := range slices.Backward(backups) {
		// A damaged backup is kept as long as an intact one would be, but does not displace any.
		keep, counts := last > 0, !b.Damaged
		if counts {
			last--
		}
		for i := range rules {
			rule := &rules[i]
			if period := rule.period(b.Trusted.UTC()); eligible(&b) && len(rule.seen) < rule.count && !slices.Contains(rule.seen, period) {
				keep = true
				if counts {
					rule.seen = append(rule.seen, period)
				}
			}
		}
		chosen[n] = keep
	}
	return chosen
}
