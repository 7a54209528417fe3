package bucketconfig

import "minikv/gateway/s3"

// Ownership is a bucket's Object Ownership setting, which determines who owns the objects that
// other accounts write, and whether ACLs apply. In a bucket without the setting, ACLs apply, and
// ownership depends on the format level at which the bucket was created.
type Ownership string

// These are the values of Ownership.
const (
	// ObjectWriter makes the writer of an object its owner.
	ObjectWriter Ownership = "ObjectWriter"
	// BucketOwnerPreferred is like ObjectWriter, except that the bucket's owner owns the objects that
	// are written with the ACL bucket-owner-full-control.
	BucketOwnerPreferred Ownership = "BucketOwnerPreferred"
	// BucketOwnerEnforced makes the bucket's owner own every object. ACLs have no effect and cannot be
	// set.
	BucketOwnerEnforced Ownership = "BucketOwnerEnforced"
)

// OwnershipOf returns the Object Ownership setting in a bucket's documents, or "" if there is none.
func OwnershipOf(set Set) Ownership {
	o, _ := set[OwnershipName].(Ownership)
	return o
}

// OwnershipName is the type name of the Ownership document.
const OwnershipName = "ownershipControls"

// Writers reports whether other accounts can own the objects that they write.
func (o Ownership) Writers() bool { return o == ObjectWriter || o == BucketOwnerPreferred }

// AppendXML implements Document.
func (o Ownership) AppendXML(dst []byte) []byte {
	dst = s3.AppendRoot(dst, "OwnershipControls")
	dst = append(dst, "<Rule>"...)
	dst = s3.AppendElement(dst, "ObjectOwnership", string(o))
	return append(dst, "</Rule></OwnershipControls>"...)
}

func parseOwnership(body []byte) (Document, error) {
	var o string
	err := s3.ParseXML(body, "OwnershipControls", func(x *s3.XMLReader) error {
		return x.Only("Rule", func() error {
			return x.Only("ObjectOwnership", func() (err error) {
				if o, err = x.Trimmed(); err == nil && !s3.IsOwnership(o) {
					err = s3.MalformedXML()
				}
				return err
			})
		})
	})
	if err != nil {
		return nil, err
	}
	return Ownership(o), nil
}
