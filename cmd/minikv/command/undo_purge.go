package command

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

// purgeOutput is the output of minikv undo purge.
type purgeOutput struct {
	*ops.UndoPurgeAnswer
	Erase *ops.UndoEraseAnswer `json:"erase,omitempty"`
}

func newUndoPurge(e *env) *cobra.Command {
	var yes, erase, gone bool
	var incomplete error
	q := new(ops.UndoPurgeRequest)
	c := &cobra.Command{
		Use: "purge [BUCKET[/PREFIX]] --yes", Short: "Permanently erase deleted and overwritten objects",
		Long: "Erase what soft delete keeps of a key, a prefix or a bucket, which may be deleted, or with --all of all " +
			"buckets. This cannot be undone. Objects that exist stay, and snapshots keep theirs until they are removed. " +
			"For a key or a prefix, the exit code is then 8.\n\n" +
			"No request can read the objects afterwards. Their bytes stay in the store's files until that space is " +
			"compacted or reused, and in backups.\n\n" +
			"With --erase, the command returns only when the contents, names and metadata of the objects are gone from " +
			"the files of all coordinators and volumes. That rewrites all metadata and every segment with deleted data, " +
			"so it requires root credentials. It names whatever it could not erase, such as an unreachable disk, and " +
			"then exits with 8; run it again with --gone to complete the erasure. It does not overwrite backups, logs, exports or " +
			"the freed blocks of a disk.\n\n" +
			"With --erase or --exact, the exit code is 3 if nothing is kept under the name, which may be misspelled.",
		Example: "  minikv undo purge photos --yes\n  minikv undo purge crm/people/4711.json --exact --erase --yes",
		Args: func(cmd *cobra.Command, args []string) error {
			if q.All {
				return argsOf(0, 0)(cmd, args)
			}
			return argsOf(1, 1)(cmd, args)
		},
	}
	c.Flags().BoolVar(&q.All, "all", false, "purge all buckets of the store")
	c.Flags().BoolVar(&q.Exact, "exact", false, "only the key that equals PREFIX")
	c.Flags().BoolVar(&erase, "erase", false, "also remove the objects from the store's files, and wait for that")
	c.Flags().BoolVar(&gone, "gone", false, "with --erase or --exact: accept a key or a deleted bucket of which nothing is kept any more")
	c.Flags().BoolVar(&yes, "yes", false, "confirm that the objects are permanently erased; without it, the command only describes them")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (a purgeOutput, err error) {
		if gone && !erase && !q.Exact {
			return a, usagef("--gone needs --erase or --exact")
		}
		if q.Bucket, q.Prefix, err = cutBucket(argAt(args, 0)); err != nil {
			return a, err
		}
		if !yes {
			return a, usagef("%s\na purge cannot be undone: see what is kept with minikv undo status, and confirm with --yes", purgePlan(ctx, cl, q))
		}
		if erase {
			a, err = purgeAndErase(ctx, e, cl, q, gone)
		} else {
			a.UndoPurgeAnswer, err = ops.Call(ctx, cl, ops.UndoPurge, q, nil)
		}
		if err == nil {
			// PostRunE returns this error, so that the result is printed first.
			incomplete = a.shortfall(q, gone)
		}
		return a, err
	}, func(a purgeOutput) error { return printPurged(e, q, a) })
	c.PostRunE = func(*cobra.Command, []string) error { return incomplete }
	return c
}

// shortfall returns an error unless the data that q names is certain to be gone.
func (a purgeOutput) shortfall(q *ops.UndoPurgeRequest, gone bool) error {
	erased := cmp.Or(a.Erase, new(ops.UndoEraseAnswer))
	namesKeys := q.Exact || (a.Erase != nil && q.Prefix != "")
	switch {
	case len(erased.Left) > 0 || erased.Undecided > 0:
		return leftOutError{"the erasure is not complete: resolve what is left, and " + repeatErasure}
	case a.Left > 0 || erased.Hidden > 0:
		return leftOutError{"some of the objects are still kept"}
	case q.Prefix != "" && len(erased.Shared) > 0:
		return leftOutError{"other keys still have some of the data: delete and purge them too"}
	case namesKeys && a.Objects == 0 && !gone:
		return nothingKeptError(q.Bucket + "/" + q.Prefix)
	}
	return nil
}

const repeatErasure = "run the command again with --gone"

// nothingKeptError names the keys of a purge that has found nothing.
type nothingKeptError string

func (e nothingKeptError) Error() string {
	return fmt.Sprintf("soft delete kept nothing of %q: check the spelling, and that it is deleted; if it was removed earlier, add --gone", string(e))
}

func (nothingKeptError) ExitCode() (int, exitRank) { return ExitNotFound, rankResult }

// purgePlan describes what a purge would erase. A prefix also matches the folders whose names begin
// with it, so the plan names them.
func purgePlan(ctx context.Context, cl *client.Client, q *ops.UndoPurgeRequest) string {
	const namesMax = 20
	const erases = "this would erase the deleted and overwritten objects of "
	switch {
	case q.All:
		return erases + "all buckets"
	case q.Exact:
		return fmt.Sprintf(erases+"the key %q in %s", q.Prefix, q.Bucket)
	}
	plan := fmt.Sprintf(erases+"every key in %s that begins with %q", q.Bucket, q.Prefix)
	listing := &ops.DeletedRequest{Bucket: q.Bucket, Prefix: q.Prefix, Delimiter: "/", Limit: namesMax}
	page, err := ops.Call(ctx, cl, ops.UndoDeleted, listing, nil)
	if err != nil {
		return fmt.Sprintf("%s; they cannot be listed: %v", plan, err)
	}
	names := page.Prefixes
	for _, o := range page.Objects {
		names = append(names, o.Key)
	}
	for _, name := range names {
		plan += "\n  deleted: " + printable(name)
	}
	if page.Next != "" {
		plan += "\n  and possibly more"
	}
	return plan + "\n  (overwritten objects are not listed)"
}

// purgeAndErase implements minikv undo purge --erase. It begins with a dry run of the erasure, so
// that nothing is purged unless the caller has the permission to erase and the store is able to.
func purgeAndErase(ctx context.Context, e *env, cl *client.Client, q *ops.UndoPurgeRequest, gone bool) (a purgeOutput, err error) {
	j := newJobPrinter(e)
	defer j.end()
	j.progress("looking for copies that share the data")
	request := &ops.UndoEraseRequest{Bucket: q.Bucket, All: q.All, Prefix: q.Prefix, Exact: q.Exact, DryRun: true}
	before, err := ops.Call(ctx, cl, ops.UndoErase, request, nil)
	switch {
	case responseStatus(err) == http.StatusForbidden:
		return a, fmt.Errorf("nothing was purged: --erase rewrites the files of the whole store, and requires root credentials: %w", err)
	case err != nil:
		return a, fmt.Errorf("nothing was purged: %w", err)
	case before.Paused:
		return a, leftOutError{"nothing was purged: " + before.Left[0]}
	}
	e.interrupted = "the erasure is not complete; " + repeatErasure
	j.progress("purging")
	a.UndoPurgeAnswer, err = ops.Call(ctx, cl, ops.UndoPurge, q, nil)
	switch missing := responseStatus(err) == http.StatusNotFound; {
	case missing && gone:
		a.UndoPurgeAnswer = &ops.UndoPurgeAnswer{Notes: []string{"there is no bucket " + q.Bucket + ", and none is kept that was deleted"}}
	case missing:
		return a, fmt.Errorf("nothing was erased; if the name is right, and the bucket was deleted and purged earlier, add --gone: %w", err)
	case err != nil:
		return a, err
	case a.Objects == 0:
		a.Notes = append(a.Notes, "copies of objects that were removed earlier cannot be found")
	}
	request.DryRun = false
	a.Erase, err = ops.Call(ctx, cl, ops.UndoErase, request, func(event json.RawMessage) error {
		var step ops.UndoEraseEvent
		err := json.Unmarshal(event, &step)
		j.progress("%s", step.Step)
		return err
	})
	if err != nil {
		// Print the objects that share the purged data, because a second run cannot find them any more.
		for _, text := range slices.Concat(a.Notes, before.Shared) {
			fmt.Fprintf(e.err, "note: %s\n", text)
		}
		return a, fmt.Errorf("purged %d objects, but the erasure is not complete; %s: %w", a.Objects, repeatErasure, err)
	}
	a.Erase.Shared = before.Shared
	return a, nil
}

// responseStatus returns the HTTP status of the server's error response in err, or 0 if err is not
// such a response.
func responseStatus(err error) int {
	if answer, ok := errors.AsType[*client.Error](err); ok {
		return answer.Status
	}
	return 0
}

func printPurged(e *env, q *ops.UndoPurgeRequest, a purgeOutput) (err error) {
	line := func(format string, args ...any) { _, err = fmt.Fprintf(e.out, format+"\n", args...) }
	line("purged %d objects (%s on volumes)", a.Objects, bytesText(a.Bytes))
	if a.Snapshots > 0 && q.Prefix == "" {
		line("%d snapshots still hold their objects: remove them with minikv snapshot rm", a.Snapshots)
	}
	for _, note := range a.Notes {
		line("note: %s", note)
	}
	r := a.Erase
	if r == nil {
		return err
	}
	if len(r.Left) == 0 && r.Undecided == 0 {
		line("erased from the files of %d coordinators and %d volumes", r.Coordinators, r.Volumes)
	}
	for _, text := range r.Left {
		line("left: %s", text)
	}
	for _, text := range r.Shared {
		line("stays: %s", text)
	}
	if r.Existing > 0 {
		line("note: %d objects, versions or delete markers with these keys exist, and stay", r.Existing)
	}
	if r.Hidden > 0 {
		line("stays: %d versions of deleted keys; delete them by their version ids, and run the command again", r.Hidden)
	}
	if r.Undecided > 0 {
		line("left: %d blobs of failed or running writes may have the same data, until those end or garbage collection deletes them", r.Undecided)
	}
	line("note: backups, logs, audit logs, job reports, exports, removed disks and freed blocks of the file system or SSD are not overwritten")
	line("note: earlier metadata backups may refer to deleted data that is now gone: take a new one")
	return err
}
