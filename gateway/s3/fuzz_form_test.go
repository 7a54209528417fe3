package s3

import (
	"bytes"
	"encoding/base64"
	"io"
	"strings"
	"testing"
	"unicode/utf8"
)

func FuzzForm(f *testing.F) {
	const field = "--x\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\n"
	for _, s := range []string{
		"", "--x--", "--x\r\n\r\n", field + "k\r\n--x\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a\\b\"\r\n\r\ntext\r\n--x--\r\n",
		field + "${filename}\r\n--x\r\nContent-Disposition: form-data; name=file; filename*=utf-8''%C3%BC\r\n\r\n\r\n--x",
		field + "\xfc\r\n" + field + "b\r\n--x\ncontent-disposition: form-data; name=FILE\n\n--y\n--x \n",
		strings.ReplaceAll(field, "key", "x-amz-meta-\u00fc") + "a\r\n" + field + "k\r\n--x\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		form, err := ReadForm(bytes.NewReader(body), "multipart/form-data; boundary=x")
		if !succeeded(t, err) {
			return
		}
		size := 0
		for name, value := range form.Fields {
			size += len(value)
			if !utf8.ValidString(value) || name != strings.ToLower(name) {
				t.Fatalf("%q: %q", name, value)
			}
		}
		if size > formHeadMax || form.Key == "" || strings.ContainsAny(form.filename, `/\`) {
			t.Fatalf("%d bytes of fields, key %q, file name %q", size, form.Key, form.filename)
		}
		h, err := form.Header()
		if succeeded(t, err) {
			_, err = ParseMetadata(h)
			succeeded(t, err)
		}
		_, err = form.Tags()
		succeeded(t, err)
		if to := form.Redirect("b", "e"); strings.ContainsAny(to, "\r\n") {
			t.Fatalf("redirect %q", to)
		}
		file, err := io.ReadAll(form.File)
		succeeded(t, err)
		if !bytes.Contains(body, file) {
			t.Fatalf("%q is not in the body", file)
		}
	})
}

func FuzzPostPolicy(f *testing.F) {
	for _, s := range []string{
		`{"bucket":"b"},["starts-with","$key",""],["content-length-range",0,"9"]`, `["eq","$a","\$\v\u0000"]`, `{"a":null}`, `[[]]`, `{}`, ``,
	} {
		f.Add(`{"expiration":"2007-12-01T12:00:00.000Z","conditions":[`+s+`]}`, "k")
	}
	f.Fuzz(func(t *testing.T, text, key string) {
		p, err := ParsePostPolicy(base64.StdEncoding.EncodeToString([]byte(text)))
		if !succeeded(t, err) {
			return
		}
		form := &Form{Fields: map[string]string{"key": key}}
		if !succeeded(t, p.Check(form, "b", policyTime)) {
			return
		}
		named := map[string]bool{}
		for _, c := range p.conditions {
			named[strings.ToLower(c.field)] = true
		}
		if !named["key"] || !named["bucket"] {
			t.Fatalf("%s allows any key or bucket", text)
		}
	})
}
