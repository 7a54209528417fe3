// Package eventtest has mock targets for bucket notifications, a webhook and an SQS queue, which
// collect their messages in an [Inbox].
package eventtest

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"

	"minikv/e2e/harness"
)

// Notification is a decoded event message in the format of AWS or MinIO, or an s3:TestEvent.
type Notification struct {
	Event, Bucket  string // set only in a test event
	EventName, Key string // set only in MinIO's format
	Records        []struct {
		EventName, EventSource string
		S3                     struct {
			ConfigurationID string
			Bucket          struct{ Name string }
			Object          struct {
				Key, Sequencer, ETag string
				Size                 int
			}
		}
	}
}

// String returns "EVENT KEY", where the key is URL-encoded as in the message. For a test event, it
// returns "EVENT BUCKET".
func (n Notification) String() string {
	if len(n.Records) == 0 {
		return n.Event + " " + n.Bucket
	}
	return n.Records[0].EventName + " " + n.Records[0].S3.Object.Key
}

// Inbox collects the messages that a notification target has accepted.
type Inbox struct {
	T  *testing.T
	mu sync.Mutex
	// refuse, if not nil, reports whether the target should refuse a message.
	refuse func(Notification) bool
	All    []Notification
}

func (b *Inbox) Add(body []byte) (taken bool) {
	var n Notification
	assert.NoError(b.T, json.Unmarshal(body, &n), "%s", body)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.refuse != nil && b.refuse(n) {
		return false
	}
	b.All = append(b.All, n)
	return true
}

func (b *Inbox) SetRefuse(refuse func(Notification) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refuse = refuse
}

func (b *Inbox) Messages() []Notification {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.All)
}

// Lines returns the String form of each accepted message, in order and without duplicates.
func (b *Inbox) Lines() (all []string) {
	for _, n := range b.Messages() {
		if !slices.Contains(all, n.String()) {
			all = append(all, n.String())
		}
	}
	return all
}

// Await waits for a message whose String form is line, and returns the first match.
func (b *Inbox) Await(line string) (found Notification) {
	b.T.Helper()
	harness.Eventually(b.T, time.Minute, "the target receives "+line, func() error {
		for _, found = range b.Messages() {
			if found.String() == line {
				return nil
			}
		}
		return fmt.Errorf("it has %q", b.Lines())
	})
	return found
}

const HookToken = "hook-t0ps3cret"

// StartWebhook starts a webhook server that requires HookToken as its bearer token.
func StartWebhook(t *testing.T) (*Inbox, *httptest.Server) {
	b := &Inbox{T: t}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		switch {
		case r.Header.Get("Authorization") != "Bearer "+HookToken:
			http.Error(w, r.Header.Get("Authorization"), http.StatusUnauthorized)
		case err != nil || r.Header.Get("Content-Type") != "application/json" || !b.Add(body):
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(s.Close)
	return b, s
}

const (
	SQSPath    = "/123456789012/events.fifo"
	SQSKeys    = "access_key: sqs-key, secret_key: sqs-t0ps3cret, session_token: session-t0ps3cret, region: eu-north-1"
	SQSReceipt = `<SendMessageResponse xmlns="https://queue.amazonaws.com/doc/2012-11-05/"><SendMessageResult><MessageId>1</MessageId>` +
		"<MD5OfMessageBody>%x</MD5OfMessageBody></SendMessageResult></SendMessageResponse>"
	sqsDenied = "<ErrorResponse><Error><Code>SignatureDoesNotMatch</Code><Message>%s</Message></Error></ErrorResponse>"
)

// StartSQS starts a mock SQS FIFO queue at SQSPath. It verifies request signatures with the AWS
// SDK's signer.
func StartSQS(t *testing.T) (*Inbox, *httptest.Server) {
	b := &Inbox{T: t}
	var bodies sync.Map // message bodies by deduplication ID
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		resigned, _ := http.NewRequest(r.Method, "http://"+r.Host+r.URL.Path, bytes.NewReader(body))
		for _, name := range []string{"Content-Type", "X-Amz-Content-Sha256"} {
			resigned.Header.Set(name, r.Header.Get(name))
		}
		at, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
		sum := sha256.Sum256(body)
		keys := aws.Credentials{AccessKeyID: "sqs-key", SecretAccessKey: "sqs-t0ps3cret", SessionToken: "session-t0ps3cret"}
		assert.NoError(t, v4.NewSigner().SignHTTP(r.Context(), keys, resigned, hex.EncodeToString(sum[:]), "sqs", "eu-north-1", at))
		if resigned.Header.Get("Authorization") != r.Header.Get("Authorization") {
			http.Error(w, fmt.Sprintf(sqsDenied, r.Header), http.StatusForbidden)
			return
		}
		form, err := url.ParseQuery(string(body))
		assert.NoError(t, err)
		assert.Equal(t, "SendMessage "+SQSPath, form.Get("Action")+" "+r.URL.Path)
		assert.Regexp(t, `^\w{1,128} \w{1,128}$`, form.Get("MessageGroupId")+" "+form.Get("MessageDeduplicationId"))
		if first, seen := bodies.LoadOrStore(form.Get("MessageDeduplicationId"), form.Get("MessageBody")); seen {
			assert.Equal(t, first, form.Get("MessageBody"), "two messages have the same deduplication id")
		}
		if !b.Add([]byte(form.Get("MessageBody"))) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, SQSReceipt, md5.Sum([]byte(form.Get("MessageBody"))))
	}))
	t.Cleanup(s.Close)
	return b, s
}

// QueueRule returns a notification rule for the target arn. events is a space-separated list of
// event types, and prefix, if not empty, filters the keys.
func QueueRule(arn, events, prefix string) types.QueueConfiguration {
	r := types.QueueConfiguration{QueueArn: &arn}
	for e := range strings.FieldsSeq(events) {
		r.Events = append(r.Events, types.Event(e))
	}
	if prefix != "" {
		r.Filter = &types.NotificationConfigurationFilter{Key: &types.S3KeyFilter{FilterRules: []types.FilterRule{{Name: "prefix", Value: &prefix}}}}
	}
	return r
}

func PutRules(t *testing.T, c *s3.Client, bucket string, skipTest bool, rules ...types.QueueConfiguration) error {
	_, err := c.PutBucketNotificationConfiguration(t.Context(), &s3.PutBucketNotificationConfigurationInput{
		Bucket: &bucket, SkipDestinationValidation: &skipTest, NotificationConfiguration: &types.NotificationConfiguration{QueueConfigurations: rules},
	})
	return err
}

func QueueARN(name string) string { return "arn:aws:sqs:us-east-1:123456789012:" + name }
