package command

import (
	"context"
	"fmt"
	"sync"
	"time"

	"minikv/cmd/minikv/progress"
	"minikv/cmd/minikv/transfer"
)

func (j *jobPrinter) transferEvent(ev transfer.Event) error {
	where := ev.Bucket
	if ev.Key != "" {
		where += "/" + printable(ev.Key)
	}
	text := ev.Kind
	for _, s := range []string{where, ev.Property, ev.Text} {
		if s != "" {
			text += ": " + s
		}
	}
	return j.print(ev, "%s", text)
}

// showTransferProgress updates the progress line with the progress of t until stop is called.
func (j *jobPrinter) showTransferProgress(ctx context.Context, t *transfer.Transfer) (stop func()) {
	if !j.line.Live() {
		return func() {}
	}
	ctx, end := context.WithCancel(ctx)
	var both sync.WaitGroup
	both.Go(func() { t.Count(ctx) })
	both.Go(func() {
		tick := time.NewTicker(200 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			p := t.Progress()
			what := p.Bucket
			if p.Comparing {
				what = "comparing " + what
			}
			j.line.Show(progress.State{
				What: what, Done: p.Done, Total: p.Total, Least: !p.Counted, More: fmt.Sprintf("%d objects listed, %d copied", p.Listed, p.Copied),
			})
		}
	})
	return func() {
		end()
		both.Wait()
		j.end()
	}
}

// printTransferReport prints the final report of an import or export.
func (j *jobPrinter) printTransferReport(r *transfer.Report) error {
	if j.e.json {
		return printJSON(j.e.out, r)
	}
	var rows [][]string
	for _, b := range r.Buckets {
		name := b.To
		if b.From != b.To {
			name = b.From + "=" + b.To
		}
		row := []string{name}
		for _, n := range []int64{b.Objects, b.Copied, b.Deleted, b.Missing, b.Differ, b.Changed, b.Failed, b.OnlyHere} {
			row = append(row, fmt.Sprint(n))
		}
		rows = append(rows, append(row, bytesText(uint64(b.Bytes))))
		if b.OtherETag > 0 {
			fmt.Fprintf(j.e.err, "minikv: %s: %d objects have another ETag than in the source, whose own can't be made from the bytes\n", name, b.OtherETag)
		}
	}
	if err := table(j.e.out, "BUCKET OBJECTS COPIED DELETED MISSING DIFFER CHANGED FAILED EXTRA SIZE", rows); err != nil {
		return err
	}
	return j.printLosses(r.Losses)
}

func (j *jobPrinter) printLosses(all []transfer.Loss) error {
	for _, l := range all {
		if err := j.transferEvent(l.Event()); err != nil {
			return err
		}
	}
	return nil
}
