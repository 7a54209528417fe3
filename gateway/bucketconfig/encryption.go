package bucketconfig

import (
	"minikv/gateway/s3"
)

// EncryptionName is the type name of the Encryption document.
const EncryptionName = "encryption"

// Encryption is a bucket's default encryption, which applies to new objects whose requests specify
// none.
type Encryption struct {
	KMS       bool   // SSE-KMS rather than SSE-S3
	Master    string // the KMS key as the client named it; "" for the store's default key
	BucketKey bool
	Blocked   bool // SSE-C is refused
	Unblocked bool // the client explicitly blocked NONE, which GET must echo
}

// AppendXML implements Document.
func (e Encryption) AppendXML(dst []byte) []byte {
	dst = s3.AppendRoot(dst, "ServerSideEncryptionConfiguration")
	dst = append(dst, "<Rule><ApplyServerSideEncryptionByDefault>"...)
	algorithm := s3.AES256
	if e.KMS {
		algorithm = s3.KMS
	}
	dst = s3.AppendElement(dst, "SSEAlgorithm", algorithm)
	if e.Master != "" {
		dst = s3.AppendElement(dst, "KMSMasterKeyID", e.Master)
	}
	dst = append(dst, "</ApplyServerSideEncryptionByDefault>"...)
	dst = s3.AppendElement(dst, "BucketKeyEnabled", map[bool]string{true: "true", false: "false"}[e.BucketKey])
	switch {
	case e.Blocked:
		dst = append(dst, "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>"...)
	case e.Unblocked:
		dst = append(dst, "<BlockedEncryptionTypes><EncryptionType>NONE</EncryptionType></BlockedEncryptionTypes>"...)
	}
	return append(dst, "</Rule></ServerSideEncryptionConfiguration>"...)
}

// parseEncryption parses a default encryption configuration, which has exactly one rule. It does
// not check that the KMS key exists; that happens when an object is written.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutBucketEncryption.html
func parseEncryption(body []byte) (Document, error) {
	var e Encryption
	algorithm := ""
	err := s3.ParseXML(body, "ServerSideEncryptionConfiguration", func(x *s3.XMLReader) error {
		return x.Only("Rule", func() error {
			return x.Children(func(name string) error {
				switch name {
				case "ApplyServerSideEncryptionByDefault":
					return x.Children(func(name string) (err error) {
						switch name {
						case "SSEAlgorithm":
							algorithm, err = x.OneOf(s3.AES256, s3.KMS, s3.KMSTwice)
						case "KMSMasterKeyID":
							e.Master, err = x.Trimmed()
						default:
							err = s3.MalformedXML()
						}
						return err
					})
				case "BucketKeyEnabled":
					text, err := x.Trimmed()
					e.BucketKey = text == "true"
					if err == nil && !e.BucketKey && text != "false" {
						err = s3.MalformedXML()
					}
					return err
				case "BlockedEncryptionTypes":
					return x.Children(func(name string) error {
						text, err := x.Trimmed()
						switch {
						case err != nil:
							return err
						case name == "EncryptionType" && text == "SSE-C":
							e.Blocked, e.Unblocked = true, false
						case name == "EncryptionType" && text == "NONE":
							e.Unblocked = !e.Blocked
						default:
							return s3.MalformedXML()
						}
						return nil
					})
				}
				return s3.MalformedXML()
			})
		})
	})
	switch {
	case err != nil:
		return nil, err
	case algorithm == "": // the rule names no algorithm, as when it only blocks SSE-C
		algorithm = s3.AES256
	case algorithm == s3.AES256 && e.Master != "":
		return nil, s3.InvalidArgument("KMSMasterKeyID", e.Master, "a KMSMasterKeyID is not applicable if the default sse algorithm is not aws:kms")
	case algorithm == s3.KMSTwice:
		return nil, s3.NewError(s3.CodeNotImplemented, "The SSEAlgorithm "+s3.KMSTwice+" is not implemented.")
	}
	e.KMS = algorithm == s3.KMS
	return e, nil
}
