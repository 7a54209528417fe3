package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/events/changestream"
	"minikv/internal/throttle"
)

// reconnectBackoff sets the pauses before minikv watch reconnects.
var reconnectBackoff = throttle.Backoff{First: 250 * time.Millisecond, Max: 5 * time.Second}

func newWatch(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "watch [BUCKET[/PREFIX]]", Short: "Print the changes of a bucket as they happen", Args: argsOf(0, 1),
		Long: "Print a line for each change of a bucket, in order, until Ctrl-C: the time, the kind, the key, the " +
			"size and the id of the change, separated by tabs. With --json, each line is a JSON object. Without " +
			"a bucket, watch that of the REST API. Requires s3:ListBucket for the prefix.\n\n" +
			"After a lost connection, the command continues where it was, without a gap or a repetition. It " +
			"prints its position on standard error when it begins and when it ends; --after continues from " +
			"there, or from any change. The command fails if the changes after that id are no longer kept.",
		Example: "  minikv watch photos/2026/\n  minikv watch photos --after ID --no-follow --json",
	}
	w := watcher{e: e}
	c.Flags().StringVar(&w.position, "after", "", "begin after the change with this `id`, instead of now")
	noFollow := c.Flags().Bool("no-follow", false, "exit after the changes that have already happened")
	runClient(e, c, func(ctx context.Context, cl *client.Client, args []string) error {
		bucket, prefix, err := cutBucket(argAt(args, 0))
		if err != nil {
			return err
		}
		if _, err := changestream.ParseID(w.position); err != nil && c.Flags().Changed("after") {
			return usagef("--after: %w", err)
		}
		query := url.Values{"prefix": {prefix}, "follow": {strconv.FormatBool(!*noFollow)}}
		if bucket != "" {
			query.Set("bucket", bucket)
		}
		err = w.run(ctx, cl, query)
		if w.began {
			fmt.Fprintf(e.err, "minikv: continue with --after %s\n", printable(w.position))
		}
		return err
	})
	return c
}

// watcher is the state of minikv watch.
type watcher struct {
	e        *env
	position string // ID in the change feed after which to resume
	began    bool   // at least one event has arrived
	pause    time.Duration
	failure  error // error from decoding or printing a change
}

// run prints changes until ctx is done or the server ends the stream. After the first event, it
// reconnects after connection errors and 5xx responses, so that it survives a restart of the
// server.
func (w *watcher) run(ctx context.Context, cl *client.Client, query url.Values) error {
	for {
		if w.position != "" {
			query.Set("after", w.position)
		}
		err := cl.Watch(ctx, query, w.print)
		refusal, refused := errors.AsType[*client.Error](err)
		switch {
		case w.failure != nil:
			return w.failure
		case ctx.Err() != nil && query.Get("follow") == "true":
			return nil
		case err == nil || ctx.Err() != nil || !w.began, refused && refusal.Status < http.StatusInternalServerError:
			return err
		case w.pause == 0:
			fmt.Fprintf(w.e.err, "minikv: the watch was interrupted, connecting again: %s\n", printable(err.Error()))
		}
		w.pause = reconnectBackoff.Next(w.pause)
		_ = throttle.Sleep(ctx, w.pause) // the next iteration checks ctx
	}
}

func (w *watcher) print(e changestream.Event) error {
	if !w.began {
		fmt.Fprintf(w.e.err, "minikv: watching after %s\n", printable(e.ID))
	}
	w.began = true
	w.pause = 0
	if e.Type != "" {
		var c changestream.Change
		if w.failure = json.Unmarshal(e.Data, &c); w.failure != nil {
			return w.failure
		}
		w.failure = w.printChange(&c, e.Data)
	}
	if w.failure == nil && e.ID != "" {
		w.position = e.ID
	}
	return w.failure
}

func (w *watcher) printChange(c *changestream.Change, raw json.RawMessage) error {
	if w.e.json {
		return printJSON(w.e.out, raw)
	}
	size := "-"
	if c.Size != nil {
		size = strconv.FormatUint(*c.Size, 10)
	}
	at := c.Time.Format("2006-01-02T15:04:05.000Z")
	_, err := fmt.Fprintf(w.e.out, "%s\t%s\t%s\t%s\t%s\n", at, printable(c.Kind), printable(c.Key), size, printable(c.ID))
	return err
}
