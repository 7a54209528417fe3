package bucketconfig

import "minikv/gateway/s3"

// Tagging holds the tags of a bucket. It is never empty.
type Tagging []s3.Tag

// AppendXML implements Document.
func (t Tagging) AppendXML(dst []byte) []byte { return s3.AppendTagging(dst, t) }

func parseTagging(body []byte) (Document, error) {
	tags, err := s3.ParseBucketTagging(body)
	if err != nil || len(tags) == 0 {
		return nil, err
	}
	return Tagging(tags), nil
}
