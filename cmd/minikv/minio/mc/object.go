package mc

import (
	"bufio"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
)

var (
	errNoObject = errors.New("Object does not exist")
	errNoKey    = errors.New("the name of the object is missing")
)

func (s *session) cat() *cobra.Command {
	var version string
	c := command("cat PLACE ...", "Print objects or files", 0, -1, func(ctx context.Context, args []string) error {
		return s.readEachArg(ctx, args, version, func(body io.Reader, _ string) error {
			_, err := io.Copy(s.out, body)
			return err
		})
	})
	c.Flags().StringVar(&version, "version-id", "", "a version")
	return c
}

func (s *session) head() *cobra.Command {
	const defaultLines = 10
	var lines int
	c := command("head PLACE ...", "Print the first lines, decompressing gzip and bzip2", 0, -1, func(ctx context.Context, args []string) error {
		if lines < 0 {
			lines = defaultLines
		}
		return s.readEachArg(ctx, args, "", func(body io.Reader, contentType string) (err error) {
			if strings.Contains(contentType, "gzip") {
				if body, err = gzip.NewReader(body); err != nil {
					return err
				}
			} else if strings.Contains(contentType, "bzip") {
				body = bzip2.NewReader(body)
			}
			return firstLines(s.out, body, lines)
		})
	})
	c.Flags().IntVarP(&lines, "lines", "n", defaultLines, "how many")
	return c
}

// readEachArg calls do with the content of each file or object in args. The argument "-", or an
// empty list, means standard input.
func (s *session) readEachArg(ctx context.Context, args []string, version string, do func(body io.Reader, contentType string) error) error {
	if len(args) == 0 {
		args = []string{"-"}
	}
	read := func(p place) error {
		switch {
		case p.arg == "-":
			return do(s.in, "")
		case p.store == nil:
			f, err := os.Open(p.key)
			if err != nil {
				return err
			}
			defer f.Close()
			return do(f, objectcmd.ContentType(p.key))
		case p.key == "":
			return errNoKey
		}
		out, err := p.store.s3.GetObject(ctx, &s3.GetObjectInput{Bucket: &p.bucket, Key: &p.key, VersionId: objectcmd.Optional(version)})
		if err != nil {
			return err
		}
		defer out.Body.Close()
		return do(out.Body, aws.ToString(out.ContentType))
	}
	for _, arg := range args {
		p, err := s.place(arg)
		if err != nil {
			return unable(err, "read from `%s`", arg)
		}
		if err := read(p); err != nil {
			return unable(err, "read from `%s`", arg)
		}
	}
	return nil
}

// firstLines copies the given number of lines from r to w, however long they are, and ends each
// with a line feed.
func firstLines(w io.Writer, r io.Reader, lines int) error {
	in, out := bufio.NewReader(r), bufio.NewWriter(w)
	for lines > 0 {
		part, continues, err := in.ReadLine()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		_, _ = out.Write(part) // Flush returns any write error.
		if !continues {
			_ = out.WriteByte('\n')
			lines--
		}
	}
	return out.Flush()
}

func (s *session) pipe() *cobra.Command {
	var u uploadFlags
	c := command("pipe PLACE", "Store standard input", 1, 1, func(ctx context.Context, args []string) error {
		if err := u.parse(); err != nil {
			return err
		}
		p, err := s.place(args[0])
		switch {
		case err != nil:
			return err
		case p.store == nil:
			err = objectcmd.WriteFile(p.key, s.in, nil)
		case p.key == "":
			err = errNoKey
		default:
			h := http.Header{"Content-Type": {objectcmd.ContentType(p.key)}}
			maps.Copy(h, u.headers)
			err = u.put(ctx, p, objectcmd.ReadStream(ctx, s.in), 0, h)
		}
		return unable(err, "write to `%s`", args[0])
	})
	u.add(c)
	return c
}
