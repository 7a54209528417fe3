package bucketconfig

import (
	"minikv/gateway/s3"
	"minikv/internal/object"
)

// Logging is a bucket's access log configuration: the bucket and prefix that its logs are delivered
// to. The zero value disables logging.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_LoggingEnabled.html
type Logging struct {
	Bucket, Prefix string
	Partition      string // EventTime or DeliveryTime for date-partitioned log keys, else ""
	Simple         bool   // the client explicitly chose SimplePrefix, which GET must echo
}

// These values of Logging.Partition select the date by which log keys are partitioned.
const (
	EventTime    = "EventTime"
	DeliveryTime = "DeliveryTime"
)

// AppendXML implements Document.
func (l Logging) AppendXML(dst []byte) []byte {
	dst = append(s3.AppendRoot(dst, "BucketLoggingStatus"), "<LoggingEnabled>"...)
	dst = s3.AppendElement(dst, "TargetBucket", l.Bucket)
	dst = s3.AppendElement(dst, "TargetPrefix", l.Prefix)
	switch {
	case l.Simple:
		dst = append(dst, "<TargetObjectKeyFormat><SimplePrefix/></TargetObjectKeyFormat>"...)
	case l.Partition != "":
		dst = append(dst, "<TargetObjectKeyFormat><PartitionedPrefix>"...)
		dst = append(s3.AppendElement(dst, "PartitionDateSource", l.Partition), "</PartitionedPrefix></TargetObjectKeyFormat>"...)
	}
	return append(dst, "</LoggingEnabled></BucketLoggingStatus>"...)
}

func parseLogging(body []byte) (Document, error) {
	var l Logging
	enabled := false
	err := s3.ParseXML(body, "BucketLoggingStatus", func(x *s3.XMLReader) error {
		return x.Children(func(name string) error {
			if name != "LoggingEnabled" || enabled {
				return s3.MalformedXML()
			}
			enabled = true
			return x.Children(func(name string) (err error) {
				switch name {
				case "TargetBucket":
					l.Bucket, err = x.Trimmed()
				case "TargetPrefix":
					l.Prefix, err = x.Text()
				case "TargetObjectKeyFormat":
					err = l.keyFormat(x)
				case "TargetGrants":
					return x.Children(func(string) error {
						return s3.Errorf(s3.CodeNotImplemented, "TargetGrants is not implemented: use a policy on the target bucket to grant access to the logs.")
					})
				default:
					return s3.MalformedXML()
				}
				return err
			})
		})
	})
	if err == nil && enabled && l.Bucket == "" {
		err = s3.MalformedXML()
	}
	if err != nil || !enabled {
		return nil, err
	}
	if len(l.Prefix) > loggingPrefixMax {
		return nil, s3.Errorf(s3.CodeInvalidArgument, "TargetPrefix must not have more than %d bytes.", loggingPrefixMax)
	}
	return l, nil
}

// loggingPrefixMax limits TargetPrefix, to leave room for the rest of a log object's key.
const loggingPrefixMax = object.KeyBytesMax - 256

// keyFormat parses TargetObjectKeyFormat, which contains either SimplePrefix or PartitionedPrefix.
func (l *Logging) keyFormat(x *s3.XMLReader) error {
	return x.Children(func(name string) error {
		if l.Simple || l.Partition != "" {
			return s3.MalformedXML()
		}
		switch name {
		case "SimplePrefix":
			l.Simple = true
			return x.Skip()
		case "PartitionedPrefix":
			return x.Only("PartitionDateSource", func() (err error) {
				l.Partition, err = x.OneOf(EventTime, DeliveryTime)
				return err
			})
		}
		return s3.MalformedXML()
	})
}
