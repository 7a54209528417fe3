package bucketconfig

import (
	"slices"
	"strconv"

	"minikv/gateway/s3"
)

// PublicAccessBlock holds a bucket's Block Public Access settings, in this order:
//
//   - BlockPublicAcls rejects new bucket and object ACLs for AllUsers or AuthenticatedUsers.
//   - IgnorePublicAcls accepts such ACLs, but they have no effect.
//   - BlockPublicPolicy rejects a new policy that is public.
//   - RestrictPublicBuckets limits a bucket with a public policy or ACL to its own account.
type PublicAccessBlock [4]bool

// IgnorePublicACLs has only that setting.
var IgnorePublicACLs = PublicAccessBlock{1: true}

var publicSwitches = []string{"BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"}

// AppendXML implements Document. It includes the settings that the client omitted, because clients
// expect to read all four.
func (p PublicAccessBlock) AppendXML(dst []byte) []byte {
	const root = "PublicAccessBlockConfiguration"
	dst = s3.AppendRoot(dst, root)
	for i, name := range publicSwitches {
		dst = s3.AppendElement(dst, name, strconv.FormatBool(p[i]))
	}
	return s3.AppendClose(dst, root)
}

// Has reports whether the named setting, such as "BlockPublicAcls", is on.
func (p PublicAccessBlock) Has(name string) bool { return p[slices.Index(publicSwitches, name)] }

func parsePublicAccessBlock(body []byte) (Document, error) {
	var p PublicAccessBlock
	var seen []string
	err := s3.ParseXML(body, "PublicAccessBlockConfiguration", func(x *s3.XMLReader) error {
		return x.Children(func(name string) error {
			i := slices.Index(publicSwitches, name)
			if i < 0 || slices.Contains(seen, name) {
				return s3.MalformedXML()
			}
			seen = append(seen, name)
			text, err := x.Trimmed()
			if err != nil {
				return err
			}
			if p[i], err = strconv.ParseBool(text); err != nil { // accepts TRUE, which AWS's examples use
				return s3.MalformedXML()
			}
			return nil
		})
	})
	if err == nil && len(seen) == 0 {
		err = s3.NewError(s3.CodeInvalidRequest, "Must specify at least one configuration.")
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}
