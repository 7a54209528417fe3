package s3

import "net/http"

// Keeps checks a write of configuration whose State is Unchanged: nil when it asks for what holds
// already. 400 for what is malformed, 501 naming what the store does not do.
func (o *Operation) Keeps(body []byte) error {
	u := unchangedWrites[o.Name]
	return ParseXML(body, u.root, u.content)
}

// Status is that of a write that succeeds.
func (o *Operation) Status() int {
	if o.Method == http.MethodDelete || o.Name == "PutBucketTagging" || o.Name == "PutBucketPolicy" {
		return http.StatusNoContent
	}
	return http.StatusOK
}

// unchangedWrites have the root element of a write and a function for its content.
var unchangedWrites = map[string]struct {
	root    string
	content func(x *XMLReader) error
}{
	"PutBucketAbac": {"AbacStatus", (*XMLReader).requireDisabled},
}

// requireDisabled wants a Status that says so.
func (x *XMLReader) requireDisabled() error {
	return x.Only("Status", func() error {
		status, err := x.Trimmed()
		switch {
		case err != nil || status == "Disabled":
			return err
		case status == "Enabled":
			return notImplemented("Access control by the tags of buckets")
		}
		return MalformedXML()
	})
}

// Only wants a single child, which fn consumes.
func (x *XMLReader) Only(child string, fn func() error) error {
	n := 0
	err := x.Children(func(name string) error {
		if n++; name != child || n > 1 {
			return MalformedXML()
		}
		return fn()
	})
	if err == nil && n == 0 {
		err = MalformedXML()
	}
	return err
}
