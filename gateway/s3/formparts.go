package s3

import (
	"bufio"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"strings"
)

// Size limits and the buffer size of a form upload, in bytes.
const (
	formHeadMax     = 20 << 10 // AWS's limit on the data before the file's content
	formBoundaryMax = 70       // limit on the multipart boundary (RFC 2046, section 5.1.1)
	formReadBytes   = 32 << 10 // read buffer; multipart.Reader alone reads only 4 KiB at a time
)

// fileField is the field with the object's content.
const fileField = "file"

// formParts reads the parts of a form.
type formParts struct {
	parts *multipart.Reader
	head  *formLimitReader
}

// formPart is one part of a form upload: a field or the file.
type formPart struct {
	*multipart.Part
	parts    *formParts
	name     string // the field name, in lowercase
	filename string // without directories
	// the error or io.EOF that ended Read
	err error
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

// next returns the next part of the form, or io.EOF after the last part.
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
	default: // The part would have to be decoded, which is not implemented.
		return nil, NotImplementedHeader("Content-Transfer-Encoding")
	}
	path := validUTF8(params["filename"]) // Some clients include directories in the file name.
	return &formPart{
		Part: part, parts: p, name: strings.ToLower(params["name"]), filename: path[strings.LastIndexAny(path, `/\`)+1:],
	}, nil
}

// Read reads the file's content. It returns an error instead of io.EOF if the next part is another
// file. A web page that lets its user choose several files must send one form for each.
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

// formLimitReader fails a form upload that has too many bytes before the file's content.
type formLimitReader struct {
	r    io.Reader
	left int // bytes that may still be read, or -1 for no limit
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

// formError returns the *Error in err's chain, which includes read errors of the connection. Any
// other error comes from the multipart parser and becomes MalformedPOSTRequest.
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
