package s3

import (
	"bufio"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"strings"
)

// Bounds of a form upload, in bytes.
const (
	formHeadMax     = 20 << 10 // what precedes the file's content; AWS's limit
	formBoundaryMax = 70       // RFC 2046, section 5.1.1
	formReadBytes   = 32 << 10 // read at once: multipart.Reader alone would read 4 KiB
)

// fileField is the field with the object's content.
const fileField = "file"

// formParts reads the parts of a form.
type formParts struct {
	parts *multipart.Reader
	head  *formLimitReader
}

// formPart is a part: a field, or the file, which it reads.
type formPart struct {
	*multipart.Part
	parts    *formParts
	name     string // in lower case
	filename string // its name, without folders
	err      error
}

func newFormParts(body io.Reader, contentType string) (*formParts, error) {
	_, params, err := mime.ParseMediaType(contentType)
	boundary := params["boundary"]
	if err != nil || boundary == "" || len(boundary) > formBoundaryMax {
		return nil, malformedForm()
	}
	head := &formLimitReader{r: body, left: formHeadMax}
	return &formParts{multipart.NewReader(bufio.NewReaderSize(head, formReadBytes), boundary), head}, nil
}

// next gives the next part; io.EOF: there is none.
func (p *formParts) next() (*formPart, error) {
	part, err := p.parts.NextRawPart()
	if err != nil {
		return nil, err
	}
	kind, params, err := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
	if err != nil || kind != "form-data" || params["name"] == "" {
		return nil, malformedForm()
	}
	switch strings.ToLower(part.Header.Get("Content-Transfer-Encoding")) {
	case "", "7bit", "8bit", "binary":
	default: // what was sent is not what is meant
		return nil, NotImplementedHeader("Content-Transfer-Encoding")
	}
	path := validUTF8(params["filename"]) // some clients send folders too
	return &formPart{
		Part: part, parts: p, name: strings.ToLower(params["name"]), filename: path[strings.LastIndexAny(path, `/\`)+1:],
	}, nil
}

// Read reads the file. It ends with an error when another one follows: a page that lets its user
// choose several must send a form for each.
func (p *formPart) Read(b []byte) (int, error) {
	if p.err != nil {
		return 0, p.err
	}
	n, err := p.Part.Read(b)
	if err == io.EOF {
		p.parts.head.left = formHeadMax
		if another, nextErr := p.parts.next(); nextErr == nil && another.name == fileField {
			err = wrongFileCount("2")
		}
	} else if err != nil {
		err = formError(err)
	}
	p.err = err
	return n, err
}

// formLimitReader ends a form whose file does not begin in time.
type formLimitReader struct {
	r    io.Reader
	left int // bytes that may be read; -1: any number
}

func (h *formLimitReader) Read(p []byte) (int, error) {
	if h.left < 0 {
		return h.r.Read(p)
	}
	if h.left == 0 {
		return 0, formTooLong()
	}
	n, err := h.r.Read(p[:min(len(p), h.left)])
	h.left -= n
	return n, err
}

// formError keeps the errors of this package, which those of the connection are too; all others are
// the parser's.
func formError(err error) error {
	var e *Error
	if errors.As(err, &e) {
		return e
	}
	return malformedForm()
}

func malformedForm() *Error { return NewError(CodeMalformedPOSTRequest, "") }

func formTooLong() *Error {
	return NewError(CodeMaxPostPreDataLengthExceededError, "").With("MaxPostPreDataLengthBytes", utoa(formHeadMax))
}

func wrongFileCount(sent string) *Error {
	return InvalidArgument(fileField, sent, "POST requires exactly one file upload per request.")
}
