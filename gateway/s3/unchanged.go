package s3

import "net/http"

// Keeps validates the body of an operation with State Unchanged. It returns nil if the body
// requests the configuration that is already in effect, a 400 error if the body is malformed, and a
// 501 error that names the unsupported feature otherwise.
func (o *Operation) Keeps(body []byte) error {
	u := unchangedWrites[o.Name]
	return ParseXML(body, u.root, u.content)
}

// Status returns the HTTP status of a successful write or delete of a configuration.
func (o *Operation) Status() int {
	if o.Method == http.MethodDelete || o.Name == "PutBucketTagging" || o.Name == "PutBucketPolicy" {
		return http.StatusNoContent
	}
	return http.StatusOK
}

// unchangedWrites holds, for each operation with State Unchanged, the root element of its body and
// a function that validates the element's content.
var unchangedWrites = map[string]struct {
	root    string
	content func(x *XMLReader) error
}{
	"PutBucketAbac":                {"AbacStatus", (*XMLReader).requireDisabled},
	"PutBucketDefaultStorageClass": {"DefaultStorageClassConfiguration", (*XMLReader).requireStandardClass},
}

// requireStandardClass consumes an element whose only child is a DefaultStorageClass of "STANDARD".
func (x *XMLReader) requireStandardClass() error {
	return x.Only("DefaultStorageClass", func() error {
		class, err := x.Trimmed()
		switch {
		case err != nil || class == "STANDARD":
			return err
		case class == "INTELLIGENT_TIERING":
			return notImplemented("A default storage class other than STANDARD")
		}
		return MalformedXML()
	})
}

// requireDisabled consumes an element whose only child is a Status of "Disabled".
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

// Only consumes an element that must have exactly one child, with the given name. fn consumes the
// child.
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
