package throttle

import (
	"testing"
	"time"
)

func TestUntilDue(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	for name, c := range map[string]struct {
		last time.Time
		want time.Duration
	}{
		"never ran":              {time.Time{}, 0},
		"just ran":               {now, time.Hour},
		"almost due":             {now.Add(time.Minute - day), time.Minute},
		"due":                    {now.Add(-day), 0},
		"the clock was adjusted": {now.Add(time.Minute), time.Hour},
		"the clock was wrong":    {now.Add(1000 * day), 0},
	} {
		if got := UntilDue(now, c.last, day); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
