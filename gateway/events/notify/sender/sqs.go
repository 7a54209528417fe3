package sender

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"minikv/internal/config/notifyconfig"
	"minikv/sigv4"
)

// sqs calls SendMessage in the query protocol, which AWS and all compatible servers accept.
// Source: https://docs.aws.amazon.com/AWSSimpleQueueService/latest/APIReference/API_SendMessage.html
type sqs struct {
	*httpConnection
	signer sigv4.Signer
}

// sqsRegion extracts the region from the URL of an AWS queue, including the URL of a VPC endpoint.
var sqsRegion = regexp.MustCompile(`^https?://(?:[^/]+\.)?sqs(?:-fips)?\.([a-z0-9-]+)\.(?:vpce\.)?(?:amazonaws\.com|api\.aws)`)

func openSQS(_ context.Context, t *notifyconfig.Target, dial dialer) (connection, error) {
	region := "us-east-1"
	if m := sqsRegion.FindStringSubmatch(t.URL); m != nil {
		region = m[1]
	}
	c, err := openHTTP(t, dial)
	return sqs{c, sigv4.Signer{AccessKey: t.AccessKey, SecretKey: t.SecretKey, Region: cmp.Or(t.Region, region), Service: "sqs"}}, err
}

func (q sqs) send(ctx context.Context, m *Message) error {
	t := q.target
	form := url.Values{"Action": {"SendMessage"}, "Version": {"2012-11-05"}, "QueueUrl": {t.URL}, "MessageBody": {string(m.Body)}}
	if strings.HasSuffix(strings.TrimRight(t.URL, "/"), ".fifo") {
		// The group id is a hash, because an object key can be longer than SQS allows.
		form.Set("MessageGroupId", hexSHA256([]byte(m.Bucket+"/"+m.Key)))
		form.Set("MessageDeduplicationId", m.ID)
	}
	body := []byte(form.Encode())
	status, answer, err := q.post(ctx, body, func(r *http.Request) (err error) {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
		if t.SessionToken != "" {
			r.Header.Set("X-Amz-Security-Token", t.SessionToken)
		}
		if t.AccessKey != "" {
			// The empty Idempotency-Key header is removed during signing, because it would be signed but not
			// sent.
			delete(r.Header, "Idempotency-Key")
			_, err = q.signer.Sign(r, hexSHA256(body), time.Now())
			r.Header["Idempotency-Key"] = nil
		}
		return err
	})
	if err != nil {
		return err
	}
	if status == http.StatusOK {
		return checkSent(answer, m.Body)
	}
	// Only the error code is reported, because the error message may quote the request.
	var refusal struct{ Error struct{ Code string } }
	if xml.Unmarshal(answer, &refusal) == nil && refusal.Error.Code != "" {
		return fmt.Errorf("%w: %s", statusError(status), refusal.Error.Code)
	}
	return statusError(status)
}

// checkSent returns an error unless a response is SQS's receipt for the message. It rejects a
// proxy's page, for example.
func checkSent(answer, message []byte) error {
	var receipt struct{ MessageId, MD5OfMessageBody string }
	// Some servers respond only in the format of the JSON protocol, so both formats are tried.
	if json.Unmarshal(answer, &receipt) != nil {
		_ = xml.Unmarshal(answer, &struct{ SendMessageResult any }{&receipt}) // on failure, receipt stays empty and is rejected below
	}
	sum := md5.Sum(message)
	switch {
	case receipt.MessageId == "":
		return errors.New("the response has the status 200, but is not that of SQS: it has no MessageId")
	case receipt.MD5OfMessageBody != "" && !strings.EqualFold(receipt.MD5OfMessageBody, hex.EncodeToString(sum[:])):
		return errors.New("the queue has received another message than the one that was sent: MD5OfMessageBody differs")
	}
	return nil
}

func hexSHA256(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}
