package bucketconfig

import (
	"strings"

	"minikv/gateway/s3"
)

// Accelerate is a bucket's Transfer Acceleration status, Enabled or Suspended. It is only stored
// and has no effect.
type Accelerate string

// AppendXML implements Document.
func (a Accelerate) AppendXML(dst []byte) []byte {
	dst = s3.AppendRoot(dst, "AccelerateConfiguration")
	dst = s3.AppendElement(dst, "Status", string(a))
	return append(dst, "</AccelerateConfiguration>"...)
}

// Suits implements Choosy.
func (a Accelerate) Suits(bucket string) error {
	if strings.Contains(bucket, ".") {
		return s3.NewError(s3.CodeInvalidRequest, "S3 Transfer Acceleration is not supported for buckets with periods (.) in their names")
	}
	return nil
}

func parseAccelerate(body []byte) (Document, error) {
	var status string
	err := s3.ParseXML(body, "AccelerateConfiguration", func(x *s3.XMLReader) error {
		return x.Only("Status", func() (err error) {
			status, err = x.OneOf("Enabled", "Suspended")
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return Accelerate(status), nil
}
