package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"

	"minikv/cmd/minikv/bench/wire"
)

// Fault is what a server answered instead of doing what it was asked.
type Fault struct {
	Doing   string // "make the bucket b"
	Status  int
	Code    string // of S3; empty when the answer is no error of S3
	Message string
	Region  string // that the server wants signatures for, if it says so
}

func (f *Fault) Error() string {
	switch {
	case f.Code != "":
		return fmt.Sprintf("%s: %s (%d %s)", f.Doing, f.Message, f.Status, f.Code)
	case strings.HasSuffix(f.Message, "to an HTTPS server."): // as net/http has it
		return fmt.Sprintf("%s: the server requires TLS: use https://host:port", f.Doing)
	case strings.HasPrefix(f.Message, "{"):
		return fmt.Sprintf("%s: status %d with a JSON body: not an S3 server; is it the REST port? The S3 API has its own port, 9000 by default", f.Doing, f.Status)
	}
	return fmt.Sprintf("%s: status %d without an S3 error: not an S3 server", f.Doing, f.Status)
}

func faultOf(doing string, a wire.Answer) *Fault {
	f := &Fault{Doing: doing, Status: a.Status, Code: xmlElement(a.Fault, "Code"), Message: xmlElement(a.Fault, "Message"), Region: xmlElement(a.Fault, "Region")}
	if f.Code == "" {
		f.Message = string(bytes.TrimSpace(a.Fault[:min(len(a.Fault), 100)]))
	}
	return f
}

// xmlElement is the text of the first element of that name; empty: there is none.
func xmlElement(xml []byte, name string) string {
	_, rest, ok := bytes.Cut(xml, []byte("<"+name+">"))
	text, _, closed := bytes.Cut(rest, []byte("</"+name+">"))
	if !ok || !closed {
		return ""
	}
	return string(text)
}

// errWrongContents: bytes that were read are not those that were written.
var errWrongContents = errors.New("an object's contents differ from what was written")

// kindOf names an error for counting: the code of S3, the status, or how the connection broke.
func kindOf(err error) string {
	var (
		f       *Fault
		timeout net.Error
	)
	switch {
	case errors.As(err, &f) && f.Code != "":
		return f.Code
	case errors.As(err, &f):
		return "status " + strconv.Itoa(f.Status)
	case errors.Is(err, errWrongContents), errors.Is(err, errNotFound):
		return "wrong bytes"
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return "timed out"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	}
	return "connection broken"
}
