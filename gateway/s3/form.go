package s3

import (
	"io"
	"net/http"
	"strings"
)

// fileVariable stands for the name of the file in all fields.
const fileVariable = "${filename}"

// Form is a form upload (POST Object): the fields before the file, and the file as a stream. What
// follows the file does not count, but there may be no second one.
type Form struct {
	// Fields are by name in lower case. Repeated ones are joined by comma.
	Fields   map[string]string
	Key      string
	File     io.Reader
	filename string // of the file, without folders
}

// ReadForm reads a form up to the content of its file. 400 MalformedPOSTRequest;
// MaxPostPreDataLengthExceededError: more than 20 KiB before the file; InvalidArgument: no field
// key or no file. Errors of body come back as they are.
func ReadForm(body io.Reader, contentType string) (*Form, error) {
	parts, err := newFormParts(body, contentType)
	if err != nil {
		return nil, err
	}
	f := &Form{Fields: make(map[string]string)}
	for f.File == nil {
		part, err := parts.next()
		if err == io.EOF {
			break
		}
		if err == nil {
			err = f.add(part)
		}
		if err != nil {
			return nil, formError(err)
		}
	}
	parts.head.left = -1
	if err := f.expand(); err != nil {
		return nil, err
	}
	if f.Key = f.Fields["key"]; f.Key == "" {
		return nil, InvalidArgument("key", "", "Bucket POST must contain a field named 'key'.  If it is specified, please check the order of the fields.")
	}
	if f.File == nil {
		return nil, wrongFileCount("0")
	}
	return f, nil
}

// add takes a part: a field, or the file, whose content stays unread.
func (f *Form) add(part *formPart) error {
	if part.name == fileField {
		f.filename, f.File = part.filename, part
		return nil
	}
	value, err := io.ReadAll(part.Part)
	if err != nil {
		return err
	}
	text := validUTF8(string(value))
	if before, again := f.Fields[part.name]; again {
		text = before + "," + text
	}
	f.Fields[part.name] = text
	return nil
}

// expand puts the file's name into the fields. They may not grow beyond the limit by it. If the
// file has no name, the variable stays as it is.
func (f *Form) expand() error {
	if f.filename == "" {
		return nil
	}
	size := 0
	for _, value := range f.Fields {
		size += len(value) + strings.Count(value, fileVariable)*len(f.filename)
	}
	if size > formHeadMax {
		return formTooLong()
	}
	for name, value := range f.Fields {
		f.Fields[name] = strings.ReplaceAll(value, fileVariable, f.filename)
	}
	return nil
}

// formHeaders are the fields that are headers of PutObject, besides x-amz-*. Conditions are among
// them to be refused.
var formHeaders = map[string]bool{
	"cache-control": true, "content-type": true, "content-disposition": true, "content-encoding": true, "content-language": true,
	"content-md5": true, "expires": true,
	"if-match": true, "if-none-match": true, "if-modified-since": true, "if-unmodified-since": true,
}

// formCredentials are the fields x-amz-* that are no headers of the object.
var formCredentials = map[string]bool{
	"x-amz-algorithm": true, "x-amz-credential": true, "x-amz-date": true, "x-amz-signature": true, "x-amz-security-token": true,
}

// Header gives the fields as PutObject has them, except the tags. 400 InvalidArgument: a name
// that no header can have.
func (f *Form) Header() (http.Header, error) {
	h := make(http.Header)
	for name, value := range f.Fields {
		switch {
		case name == "acl":
			name = "x-amz-acl"
		case strings.HasPrefix(name, "x-amz-"):
			if formCredentials[name] {
				continue
			}
			if strings.Trim(name, headerLetters) != "" {
				return nil, InvalidArgument(name, value, "The name of the field is not a valid header name.")
			}
		case !formHeaders[name]:
			continue
		}
		h[http.CanonicalHeaderKey(name)] = []string{value}
	}
	return h, nil
}

// headerLetters are what names of headers consist of (RFC 9110, section 5.6.2), in lower case.
const headerLetters = "abcdefghijklmnopqrstuvwxyz0123456789!#$%&'*+-.^_`|~"

// Tags are those of the field tagging, which is XML as in PutObjectTagging, or of x-amz-tagging,
// which is written as in PutObject.
func (f *Form) Tags() ([]Tag, error) {
	xml, query := f.Fields["tagging"], f.Fields["x-amz-tagging"]
	switch {
	case xml != "" && query != "":
		return nil, InvalidArgument("x-amz-tagging", query, "The form has the field tagging, too.")
	case xml != "":
		return ParseTagging([]byte(xml))
	case query != "":
		return ParseTagHeader(query)
	}
	return nil, nil
}
