package bucketconfig

import "minikv/gateway/s3"

// RequesterPays is the document of a Requester Pays bucket, in which other accounts must agree to
// pay for their requests. minikv enforces the agreement but bills nobody.
type RequesterPays struct{}

// AppendXML implements Document.
func (RequesterPays) AppendXML(dst []byte) []byte {
	dst = s3.AppendElement(s3.AppendRoot(dst, "RequestPaymentConfiguration"), "Payer", "Requester")
	return append(dst, "</RequestPaymentConfiguration>"...)
}

func parseRequestPayment(body []byte) (Document, error) {
	payer := ""
	err := s3.ParseXML(body, "RequestPaymentConfiguration", func(x *s3.XMLReader) error {
		return x.Only("Payer", func() (err error) {
			payer, err = x.OneOf("BucketOwner", "Requester")
			return err
		})
	})
	if err != nil || payer != "Requester" { // BucketOwner is the default, so no document is stored
		return nil, err
	}
	return RequesterPays{}, nil
}
