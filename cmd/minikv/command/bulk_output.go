package command

import (
	"fmt"
	"strings"
	"time"

	"minikv/cmd/minikv/objectcmd"
	"minikv/cmd/minikv/progress"
	"minikv/cmd/minikv/transfer"
)

// resultLine is the JSON form of an objectcmd.Result.
type resultLine struct {
	Source   string            `json:"source"`
	Version  string            `json:"version_id,omitempty"`
	UploadID string            `json:"upload_id,omitempty"`
	Target   string            `json:"target,omitempty"`
	Size     *int64            `json:"size,omitempty"`
	Outcome  objectcmd.Outcome `json:"outcome,omitempty"`
	DryRun   bool              `json:"dry_run,omitempty"`
	Error    string            `json:"error,omitempty"`
}

func (p *bulkCommand) print(e *env, line *progress.Line, r objectcmd.Result) error {
	out := resultLine{Source: r.Source.String(), Version: r.Source.Version, UploadID: r.UploadID, Target: r.Target.String(), DryRun: p.dryRun}
	what := printable(out.Source)
	if out.Version != "" {
		what += " (version " + out.Version + ")"
	}
	if out.UploadID != "" {
		what = "an incomplete upload of " + what
	}
	if r.Err != nil {
		out.Error = transfer.Plain(r.Err)
		if err := line.Print(e.err, "minikv: %s: %s\n", what, printable(out.Error)); err != nil || !e.json {
			return err
		}
	} else if out.Target != "" {
		what, out.Size = what+" to "+printable(out.Target), &r.Size
	}
	if r.Err == nil {
		out.Outcome = r.Outcome
	}
	done := p.done
	switch out.Outcome {
	case objectcmd.Replaced:
		what += " (replaced)"
	case objectcmd.Kept:
		done, what = "kept", "the existing "+printable(out.Target)
	case objectcmd.Deleted:
		done = string(out.Outcome)
	}
	switch {
	case p.quiet && r.Err == nil:
		return nil
	case e.json:
		return printJSON(e.out, out)
	case p.dryRun:
		return line.Print(e.out, "would have %s %s\n", done, what)
	}
	return line.Print(e.out, "%s %s\n", done, what)
}

// state shows bytes while there are any to copy, and otherwise objects.
func (p *bulkCommand) state(t objectcmd.Totals) progress.State {
	count := progress.State{What: p.doing, Done: t.Finished, Total: t.Found, Least: !t.AllFound(), Unit: "objects"}
	waitsForBytes := t.Bytes > 0 || t.BytesFound > 0
	switch {
	case t.Listing || t.Found == 0:
		return progress.State{What: "listing", Done: t.Seen, Unit: "objects"}
	case t.Deleting:
		count.What = "deleting"
		return count
	case p.dryRun:
		count.What = "checking"
		return count
	case waitsForBytes && (t.Bytes != t.BytesFound || t.AllBytesFound()):
		more := fmt.Sprintf("%d %s", t.Done, p.done)
		if t.Untouched > 0 {
			more += fmt.Sprintf(", %d unchanged", t.Untouched)
		}
		return progress.State{What: p.doing, Done: t.Bytes, Total: t.BytesFound, Least: !t.AllBytesFound(), More: more}
	case t.Untouched > 0 || t.BytesCompared > 0:
		count.What = "comparing"
	}
	if t.BytesCompared > 0 {
		count.More = bytesText(uint64(t.BytesCompared)) + " read"
	}
	return count
}

// summary returns a line such as "copied 3 objects (1.5 MiB) in 2s; 8 unchanged, 1 deleted".
func (p *bulkCommand) summary(t objectcmd.Totals, took time.Duration) string {
	text := fmt.Sprintf("%s %d objects", p.done, t.Done-t.Deleted)
	if t.Done-t.Deleted == 1 {
		text = p.done + " 1 object"
	}
	if t.BytesDone > 0 {
		text += " (" + bytesText(uint64(t.BytesDone)) + ")"
	}
	if p.dryRun {
		text = "would have " + text
	} else {
		text += " in " + took.Round(100*time.Millisecond).String()
	}
	var others []string
	add := func(n int64, what string) {
		if n > 0 {
			others = append(others, fmt.Sprint(n, " ", what))
		}
	}
	add(t.Untouched, "unchanged")
	if p.dryRun {
		add(t.Deleted, "to delete")
	} else {
		add(t.Deleted, "deleted")
	}
	add(t.Failed, "failed or skipped")
	return strings.TrimSuffix(text+"; "+strings.Join(others, ", "), "; ")
}
