package command

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
)

// item is one object or version in the response to GET /range.
type item struct {
	Key         string  `json:"key"`
	Size        int64   `json:"size"`
	ETag        string  `json:"etag"`
	Modified    string  `json:"modified"`
	Revision    string  `json:"revision,omitempty"`
	Expires     string  `json:"expires,omitempty"`
	ContentType string  `json:"content_type,omitempty"`
	Value       *string `json:"value,omitempty"`
	ValueBase64 *string `json:"value_base64,omitempty"`
	Omitted     string  `json:"value_omitted,omitempty"`

	Version string `json:"version,omitempty"`
	Latest  bool   `json:"latest,omitempty"`
	Deleted bool   `json:"deleted,omitempty"`
}

type page struct {
	Items      []item `json:"items"`
	Truncated  bool   `json:"truncated"`
	NextCursor string `json:"next_cursor"`
}

func newRange(e *env) *cobra.Command {
	var (
		conn               keyConnection
		start, end, prefix string
		limit              int
		reverse, values    bool
		versions           bool
	)
	c := &cobra.Command{
		Use:     "range",
		Short:   "List keys in order",
		Example: "  minikv range --prefix logs/ --reverse --limit 10\n  minikv range --start a --end b --values --json",
		Long: "List keys in byte order. Each line has the key, size, " +
			"modification time and ETag, separated by tabs. With --values, each line has the key and " +
			"the value.\n\n" +
			"With --versions, all versions are listed, newest first, and each line also has the version " +
			"ID and one of latest, old or deleted. With --json, each line is a JSON object, which also has the revision. Keys and " +
			"values that contain control characters are quoted." + keyValueHelp,
		Args: noArgs,
	}
	conn.add(c, e)
	f := c.Flags()
	f.StringVar(&start, "start", "", "start of the range (inclusive)")
	f.StringVar(&end, "end", "", "end of the range (exclusive)")
	f.StringVar(&prefix, "prefix", "", "list only keys with this prefix")
	f.IntVar(&limit, "limit", 0, "maximum number of keys; 0 means no limit")
	f.BoolVar(&reverse, "reverse", false, "list in descending order")
	f.BoolVar(&values, "values", false, "also fetch the values (up to 1 MiB each)")
	f.BoolVar(&versions, "versions", false, "also list noncurrent versions and delete markers; can be combined with --prefix and --limit")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		if limit < 0 {
			return usagef("--limit: %d is not allowed; allowed: 0 or more", limit)
		}
		cl, err := conn.open()
		if err != nil {
			return err
		}
		conn.hintAtBucket(cmd.Context(), e, cl, "ls", prefix, start, end)
		q := url.Values{}
		for name, v := range map[string]string{"start": start, "end": end, "prefix": prefix} {
			if v != "" {
				q.Set(name, v)
			}
		}
		for name, v := range map[string]bool{"reverse": reverse, "include_values": values, "versions": versions} {
			if v {
				q.Set(name, "true")
			}
		}
		return forEachItem(cmd.Context(), cl, q, limit, func(it *item) error { return printItem(e, it, values) })
	}
	return c
}

// forEachItem calls visit for the items on all pages of the range query q. It stops after limit
// items, unless limit is 0.
func forEachItem(ctx context.Context, cl *client.Client, q url.Values, limit int, visit func(*item) error) error {
	for seen := 0; ; {
		n := 1000
		if limit > 0 {
			n = min(n, limit-seen)
		}
		q.Set("limit", strconv.Itoa(n))
		var p page
		if err := cl.JSON(ctx, http.MethodGet, "/range", q, nil, 0, &p); err != nil {
			return err
		}
		for i := range p.Items {
			if err := visit(&p.Items[i]); err != nil {
				return err
			}
		}
		seen += len(p.Items)
		limitReached := limit > 0 && seen >= limit
		if !p.Truncated || limitReached {
			return nil
		}
		if p.NextCursor == "" {
			return fmt.Errorf("the server returned a partial range without a cursor")
		}
		q.Set("cursor", p.NextCursor)
	}
}

// state returns "deleted" for a delete marker, "latest" for the current version of a key, and "old"
// for a noncurrent version.
func (it *item) state() string {
	switch {
	case it.Deleted:
		return "deleted"
	case it.Latest:
		return "latest"
	}
	return "old"
}

func printItem(e *env, it *item, values bool) error {
	if e.json {
		return printJSON(e.out, it)
	}
	if it.Version != "" && !values {
		_, err := fmt.Fprintf(e.out, "%s\t%d\t%s\t%s\t%s\t%s\n", printable(it.Key), it.Size, it.Modified, it.ETag, it.Version, it.state())
		return err
	}
	if !values {
		_, err := fmt.Fprintf(e.out, "%s\t%d\t%s\t%s\n", printable(it.Key), it.Size, it.Modified, it.ETag)
		return err
	}
	value := ""
	switch {
	case it.Omitted != "":
		value = "(" + it.Omitted + ": " + strconv.FormatInt(it.Size, 10) + " bytes)"
	case it.Value != nil:
		value = printable(*it.Value)
	case it.ValueBase64 != nil:
		b, err := base64.StdEncoding.DecodeString(*it.ValueBase64)
		if err != nil {
			return err
		}
		value = strconv.Quote(string(b))
	}
	_, err := fmt.Fprintf(e.out, "%s\t%s\n", printable(it.Key), value)
	return err
}

// batchBytesMax is the server's limit on the body of a batch request.
const batchBytesMax = 32 << 20

type batchResult struct {
	Op    string `json:"op"`
	Key   string `json:"key"`
	Found *bool  `json:"found,omitempty"`

	// The remaining fields are set for a put, and for a get that found its key.
	Size        *int64  `json:"size,omitempty"`
	ETag        string  `json:"etag,omitempty"`
	Modified    string  `json:"modified,omitempty"`
	Revision    string  `json:"revision,omitempty"`
	Expires     string  `json:"expires,omitempty"`
	ContentType string  `json:"content_type,omitempty"`
	Value       *string `json:"value,omitempty"`
	ValueBase64 *string `json:"value_base64,omitempty"`
	Omitted     string  `json:"value_omitted,omitempty"`
}

func newBatch(e *env) *cobra.Command {
	var (
		conn keyConnection
		file string
	)
	c := &cobra.Command{
		Use:     "batch",
		Short:   "Change several keys atomically",
		Example: `  echo '[{"op":"put","key":"a","value":"1"},{"op":"delete","key":"b"}]' |` + "\n      minikv batch",
		Long: "Run the operations in a JSON file atomically: either all of them take effect or none does.\n\n" +
			"The file contains a list of operations, or an object with that list in \"ops\". Each " +
			"operation has an \"op\" (put, get, delete or move) and a \"key\". Depending on the op, it also " +
			"has \"value\" or \"value_base64\", \"ttl\", \"from\", \"version\", \"if_revision\", \"if_match\" and " +
			"\"if_none_match\". With --json, the output has the revisions." + keyValueHelp,
		Args: noArgs,
	}
	conn.add(c, e)
	c.Flags().StringVarP(&file, "file", "f", "-", "JSON file with the operations; - is standard input")
	typeFlags(c, "path", "file")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		in, size, err := openInput(cmd.Context(), e, file)
		if err != nil {
			return err
		}
		defer in.Close()
		if size > batchBytesMax {
			return fmt.Errorf("%s has %d bytes; a batch has at most %d", file, size, batchBytesMax)
		}
		var out struct {
			Results []batchResult `json:"results"`
		}
		if err := cl.JSON(cmd.Context(), http.MethodPost, "/batch", nil, io.LimitReader(in, batchBytesMax+1), size, &out); err != nil {
			return err
		}
		conn.hintAtBucket(cmd.Context(), e, cl, "cp, cat or rm with", namesOf(out.Results, func(r batchResult) string { return r.Key })...)
		for i := range out.Results {
			if err := printResult(e, &out.Results[i]); err != nil {
				return err
			}
		}
		return nil
	}
	return c
}

func printResult(e *env, r *batchResult) error {
	if e.json {
		return printJSON(e.out, r)
	}
	state := "done"
	if r.Found != nil && !*r.Found {
		state = "not found"
	}
	if r.Op != "get" || r.Size == nil {
		_, err := fmt.Fprintf(e.out, "%s\t%s\t%s\n", r.Op, printable(r.Key), state)
		return err
	}
	if _, err := fmt.Fprint(e.out, "get\t"); err != nil {
		return err
	}
	return printItem(e, &item{Key: r.Key, Size: *r.Size, Value: r.Value, ValueBase64: r.ValueBase64, Omitted: r.Omitted}, true)
}
