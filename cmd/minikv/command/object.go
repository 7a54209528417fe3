package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/objectcmd"
	"minikv/internal/object"
)

func newPut(e *env) *cobra.Command {
	var (
		conn                                    keyConnection
		file, contentType, ifMatch, ifNoneMatch string
		ifRevision, ttl                         string
	)
	c := &cobra.Command{
		Use:     "put KEY [VALUE]",
		Short:   "Write a key; for files and folders, use cp",
		Example: "  minikv put flags/beta on --bucket app --ttl 1h\n  minikv put notes/today --file today.txt\n  tar c . | minikv put backup.tar",
		Long: "Write a value, a file or standard input to a key. What the server has stored is verified " +
			"against the data that was sent. With --json, the output has the key's new revision." + keyValueHelp,
		Args: keyAndValue,
	}
	conn.add(c, e)
	f := c.Flags()
	f.StringVarP(&file, "file", "f", "-", "file to upload; - is standard input")
	typeFlags(c, "path", "file")
	f.StringVar(&contentType, "content-type", "", "content type (default: derived from the file name)")
	f.StringVar(&ifMatch, "if-match", "", "write only if the object has this ETag")
	f.StringVar(&ifNoneMatch, "if-none-match", "", "write only if the object does not have this ETag; * writes only if it does not exist")
	f.StringVar(&ifRevision, "if-revision", "", "write only if the key has this revision")
	f.StringVar(&ttl, "ttl", "", "delete the key after this time, such as 30s, 24h or 7d")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		conn.hintAtBucket(cmd.Context(), e, cl, "cp FILE", args[0])
		cl = cl.With("if_revision", ifRevision).With("ttl", ttl)
		in, size, err := openValue(cmd.Context(), e, file, args[1:])
		if err != nil {
			return err
		}
		defer in.Close()
		h := conditions(ifMatch, ifNoneMatch)
		if contentType == "" {
			contentType = mime.TypeByExtension(filepath.Ext(file))
		}
		if contentType != "" {
			h.Set("Content-Type", contentType)
		}
		e.interrupted = printable(args[0]) + " is unchanged, unless all data had already been sent"
		line := e.progress()
		stored, err := cl.Put(cmd.Context(), args[0], line.Reader(in, args[0], size), size, h)
		line.End()
		if err != nil {
			return err
		}
		if e.json {
			return printJSON(e.out, stored)
		}
		_, err = fmt.Fprintf(e.out, "%s\t%d\t%s\n", printable(stored.Key), stored.Size, stored.ETag)
		return err
	}
	return c
}

func keyAndValue(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 2 && cmd.Flags().Changed("file"):
		return usagef("%s takes either a value or --file", cmd.CommandPath())
	case len(args) == 2 && args[1] == "-":
		return usagef("a value cannot be -; leave it out to read standard input")
	case len(args) == 0 || len(args) > 2:
		return usagef("%s takes one key and at most one value; see minikv %s --help", cmd.CommandPath(), cmd.Name())
	}
	return nil
}

// openValue opens the value of a put: its argument if it has one, and otherwise the file.
func openValue(ctx context.Context, e *env, file string, value []string) (io.ReadCloser, int64, error) {
	if len(value) == 0 {
		return openInput(ctx, e, file)
	}
	e.hintAtFile(value[0])
	return io.NopCloser(strings.NewReader(value[0])), int64(len(value[0])), nil
}

func conditions(ifMatch, ifNoneMatch string) http.Header {
	h := http.Header{}
	for name, v := range map[string]string{"If-Match": ifMatch, "If-None-Match": ifNoneMatch} {
		if v != "" && v != "*" {
			v = `"` + strings.Trim(v, `"`) + `"`
		}
		if v != "" {
			h.Set(name, v)
		}
	}
	return h
}

// openInput opens a file, or standard input for "-", and returns its size. The size is -1 if it is
// unknown.
func openInput(ctx context.Context, e *env, name string) (io.ReadCloser, int64, error) {
	if name == "-" {
		return objectcmd.ReadStream(ctx, e.in), -1, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, err
	}
	st, err := f.Stat()
	switch {
	case err != nil:
	case st.IsDir():
		err = usagef("%s is a directory", name)
	case !st.Mode().IsRegular():
		return fileInput{objectcmd.ReadStream(ctx, f), f}, -1, nil
	}
	if err != nil {
		f.Close()
		return nil, 0, err
	}
	body, size, err := objectcmd.FixedLength(f)
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return fileInput{body, f}, size, nil
}

type fileInput struct {
	io.Reader
	io.Closer
}

func newGet(e *env) *cobra.Command {
	var (
		conn    keyConnection
		output  string
		span    string
		version string
	)
	c := &cobra.Command{
		Use:     "get KEY",
		Short:   "Read a key; for files and folders, use cp or cat",
		Example: "  minikv get notes/today --output today.txt\n  minikv get backup.tar | tar x",
		Long: "Download the value of a key. The output file is created only after all data has arrived " +
			"and has been verified. With --json, the output has the key's revision." + keyValueHelp,
		Args: oneKey,
	}
	conn.add(c, e)
	c.Flags().StringVarP(&output, "output", "o", "-", "output file; - is standard output")
	typeFlags(c, "path", "output")
	c.Flags().StringVar(&span, "bytes", "", "byte range to download: 0-99, 100-, or -50 for the last 50 bytes")
	c.Flags().StringVar(&version, "version", "", versionHelp)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if e.json && output == "-" {
			return usagef("--json requires --output, because the object's data is written to standard output")
		}
		cl, err := conn.open()
		if err != nil {
			return err
		}
		h := http.Header{}
		if span != "" {
			if !isByteRange(span) {
				return usagef("--bytes: %q is not allowed; allowed: 0-99, 100-, -50", span)
			}
			h.Set("Range", "bytes="+span)
		}
		conn.hintAtBucket(cmd.Context(), e, cl, "cat", args[0])
		obj, err := cl.With("version", version).Get(cmd.Context(), args[0], h)
		if err != nil {
			return err
		}
		defer obj.Body.Close()
		n, err := saveObject(e, args[0], output, obj)
		if err != nil || !e.json {
			return err
		}
		return printJSON(e.out, map[string]any{
			"key": args[0], "size": n, "etag": strings.Trim(obj.Header.Get("ETag"), `"`),
			"content_type": obj.Header.Get("Content-Type"), "modified": lastModified(obj.Header), "output": output,
			"revision": obj.Header.Get(object.RevisionHeader),
		})
	}
	return c
}

// isByteRange reports whether s is a byte range such as 0-99, 100- or -50. It rejects a reversed
// range such as 99-0, for which the server would return the whole object.
func isByteRange(s string) bool {
	first, last, ok := strings.Cut(s, "-")
	digits := first + last
	if !ok || digits == "" || strings.Trim(digits, "0123456789") != "" {
		return false
	}
	from, err := strconv.ParseUint(first, 10, 63)
	to, err2 := strconv.ParseUint(last, 10, 63)
	return err != nil || err2 != nil || from <= to
}

// lastModified returns the Last-Modified header in the time format of listings, or "" if the header
// is invalid.
func lastModified(h http.Header) string {
	t, err := http.ParseTime(h.Get("Last-Modified"))
	if err != nil {
		return ""
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z")
}

// saveObject writes the body of obj to the file output, or to standard output for "-". A regular
// file is written under a temporary name and renamed when it is complete.
func saveObject(e *env, key, output string, obj *client.Object) (int64, error) {
	if output != "-" {
		e.interrupted = output + " is unchanged"
	}
	line := e.progress()
	defer line.End()
	body := line.Reader(obj.Body, key, obj.Size)
	if output == "-" {
		return io.Copy(e.out, body)
	}
	perm := 0o666 &^ umask()
	old, err := os.Stat(output)
	if err == nil { // A private file stays private.
		perm = old.Mode().Perm()
	}
	if err == nil && !old.Mode().IsRegular() { // such as /dev/null or a pipe
		f, err := os.OpenFile(output, os.O_WRONLY, 0)
		if err != nil {
			return 0, err
		}
		n, err := io.Copy(f, body)
		return n, errors.Join(err, f.Close())
	}
	f, err := os.CreateTemp(filepath.Dir(output), ".minikv-*")
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name()) // fails harmlessly after the rename
	n, err := fillDownload(f, body, obj.Size, perm)
	if err = errors.Join(err, f.Close()); err != nil {
		return n, fmt.Errorf("%s is unchanged: %w", output, err)
	}
	return n, os.Rename(f.Name(), output)
}

// fillDownload copies body to the temporary file f, and gives f the permissions perm. size is the
// expected length, or negative if that is unknown.
func fillDownload(f *os.File, body io.Reader, size int64, perm os.FileMode) (int64, error) {
	n, err := io.Copy(f, body)
	if err != nil {
		return n, err
	}
	if size >= 0 && n != size {
		return n, io.ErrUnexpectedEOF
	}
	return n, f.Chmod(perm)
}

const versionHelp = "version ID to use instead of the latest version; see minikv range --versions"

func newDelete(e *env) *cobra.Command {
	var (
		conn                         keyConnection
		ifMatch, ifRevision, version string
	)
	c := &cobra.Command{
		Use:     "delete KEY",
		Short:   "Delete a key; for files and folders, use rm",
		Example: "  minikv delete notes/today\n  minikv delete notes/today --if-match b1946ac92492d2347c6235b4d2611184",
		Long: "Delete a key. That succeeds also if the key does not exist, unless --if-match or " +
			"--if-revision is given." + keyValueHelp,
		Args: oneKey,
	}
	conn.add(c, e)
	c.Flags().StringVar(&ifMatch, "if-match", "", "delete only if the object has this ETag; * deletes only if it exists")
	c.Flags().StringVar(&ifRevision, "if-revision", "", "delete only if the key has this revision")
	c.Flags().StringVar(&version, "version", "", versionHelp)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		conn.hintAtBucket(cmd.Context(), e, cl, "rm", args[0])
		cl = cl.With("version", version).With("if_revision", ifRevision)
		if err := cl.Delete(cmd.Context(), args[0], conditions(ifMatch, "")); err != nil {
			return err
		}
		if e.json {
			return printJSON(e.out, map[string]any{"key": args[0], "deleted": true})
		}
		return nil
	}
	return c
}
