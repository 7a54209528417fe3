package sender

import (
	"context"
	"crypto/md5"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/internal/client/egress"
	"minikv/internal/config/notifyconfig"
	"minikv/internal/errs"
)

var (
	loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}
	message  = &Message{ID: "id-1", Bucket: "bucket", Key: "key", Body: []byte(`{"n":1}`)}
)

func serve(t *testing.T, h http.HandlerFunc) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

func open(t *testing.T, target notifyconfig.Target) *Sender {
	s := New(target, egress.Options{Allowed: loopback})
	t.Cleanup(s.Close)
	return s
}

func hook(url string) notifyconfig.Target {
	return notifyconfig.Target{Type: notifyconfig.Webhook, URL: url}
}

func TestOnlyASuccessOfTheWebhookAcknowledgesAMessage(t *testing.T) {
	var status, requests atomic.Int64
	s := open(t, hook(serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		assert.Equal(t, message.Body, body)
		assert.Equal(t, "application/json", r.Header.Get("Content-Type"))
		requests.Add(1)
		w.WriteHeader(int(status.Load()))
	})))
	for code, acknowledges := range map[int]bool{200: true, 202: true, 204: true, 304: false, 400: false, 429: false, 503: false} {
		status.Store(int64(code))
		err := s.Send(t.Context(), message)
		if acknowledges {
			assert.NoError(t, err)
		} else {
			assert.ErrorContains(t, err, fmt.Sprint("responded with ", code))
			assert.Equal(t, errs.Unavailable, errs.KindOf(err))
		}
		assert.EqualValues(t, 1, requests.Swap(0), "retrying is up to the caller")
	}
}

func TestWebhookCredentials(t *testing.T) {
	got := make(chan string, 1)
	url := serve(t, func(_ http.ResponseWriter, r *http.Request) { got <- r.Header.Get("Authorization") })
	withUser := strings.Replace(url, "://", "://user:pass@", 1)
	for _, c := range []struct{ url, token, want string }{
		{url, "", ""}, {url, "abc", "Bearer abc"}, {url, "Splunk abc", "Splunk abc"},
		{withUser, "", "Basic dXNlcjpwYXNz"}, {withUser, "abc", "Bearer abc"},
	} {
		target := hook(c.url)
		target.Token = c.token
		require.NoError(t, open(t, target).Send(t.Context(), message))
		assert.Equal(t, c.want, <-got)
	}
}

func TestOnlyRedirectsThatRepeatTheRequestAtTheSameServerAreFollowed(t *testing.T) {
	other := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("another server got the credentials") })
	var arrived atomic.Int64
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/final", http.StatusPermanentRedirect)
		case "/found":
			http.Redirect(w, r, "/final", http.StatusFound)
		case "/away":
			http.Redirect(w, r, other, http.StatusTemporaryRedirect)
		case "/loop":
			http.Redirect(w, r, "/loop", http.StatusTemporaryRedirect)
		default:
			body, _ := io.ReadAll(r.Body)
			assert.Equal(t, message.Body, body)
			arrived.Add(1)
		}
	})
	require.NoError(t, open(t, hook(url+"/moved")).Send(t.Context(), message))
	for path, want := range map[string]string{"/found": "302", "/away": "307", "/loop": "more than 5 times"} {
		assert.ErrorContains(t, open(t, hook(url+path)).Send(t.Context(), message), want)
	}
	assert.EqualValues(t, 1, arrived.Load())
}

func TestNoProtocolReachesAPrivateAddressThatIsNotAllowed(t *testing.T) {
	url := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("the server was called") })
	host := strings.TrimPrefix(url, "http://")
	for _, target := range []notifyconfig.Target{
		hook(url),
		{Type: notifyconfig.SQS, URL: url + "/1/queue"},
		{Type: notifyconfig.NATS, Servers: []string{host}, Subject: "events"},
		{Type: notifyconfig.Kafka, Servers: []string{host}, Topic: "events"},
		{Type: notifyconfig.AMQP, URL: "amqp://" + host},
	} {
		s := New(target, egress.Options{})
		assert.ErrorContains(t, s.Send(t.Context(), message), egress.ErrForbidden.Error(), target.Type)
		s.Close()
	}
}

func TestACertificateIsVerifiedAndItsFileReadAgainAfterAFailure(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	target := hook(server.URL)
	target.CAFile = t.TempDir()
	s := open(t, target)
	require.ErrorContains(t, s.Send(t.Context(), message), "certificate")

	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	require.NoError(t, os.WriteFile(filepath.Join(target.CAFile, "ca.pem"), text, 0o600))
	assert.NoError(t, s.Send(t.Context(), message))
}

func TestSQSNeedsAReceiptForTheMessageThatWasSent(t *testing.T) {
	const receipt = "<SendMessageResponse><SendMessageResult><MessageId>1</MessageId><MD5OfMessageBody>%x</MD5OfMessageBody></SendMessageResult></SendMessageResponse>"
	for _, c := range []struct {
		status       int
		answer, want string
	}{
		{200, fmt.Sprintf(receipt, md5.Sum(message.Body)), ""},
		{200, `{"MessageId":"1"}`, ""},
		{200, fmt.Sprintf(receipt, md5.Sum(nil)), "MD5OfMessageBody differs"},
		{200, "<html>Please sign in</html>", "no MessageId"},
		{403, "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>", "403 Forbidden: AccessDenied"},
	} {
		url := serve(t, func(w http.ResponseWriter, r *http.Request) {
			assert.Equal(t, string(message.Body), r.FormValue("MessageBody"))
			assert.Empty(t, r.FormValue("MessageDeduplicationId"), "a standard queue refuses it")
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.answer)
		})
		err := open(t, notifyconfig.Target{Type: notifyconfig.SQS, URL: url + "/1/queue"}).Send(t.Context(), message)
		if c.want == "" {
			assert.NoError(t, err)
		} else {
			assert.ErrorContains(t, err, c.want)
		}
	}
}

func TestAFIFOQueueOrdersByKeyAndDropsRepetitions(t *testing.T) {
	type ids struct{ group, deduplication string }
	got := make(chan ids, 1)
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		assert.Contains(t, r.Header.Get("Authorization"), "/eu-west-1/sqs/aws4_request")
		assert.NotContains(t, r.Header.Get("Authorization"), "idempotency-key", "it is signed, but not sent")
		got <- ids{r.FormValue("MessageGroupId"), r.FormValue("MessageDeduplicationId")}
		_, _ = io.WriteString(w, `{"MessageId":"1"}`)
	})
	s := open(t, notifyconfig.Target{Type: notifyconfig.SQS, URL: url + "/1/queue.fifo", AccessKey: "key", SecretKey: "secret", Region: "eu-west-1"})
	send := func(id, key string) ids {
		require.NoError(t, s.Send(t.Context(), &Message{ID: id, Bucket: "bucket", Key: key}))
		return <-got
	}
	first := send("1", "a")
	assert.Equal(t, "1", first.deduplication)
	assert.Equal(t, ids{first.group, "2"}, send("2", "a"))
	assert.NotEqual(t, first.group, send("3", "b").group)
}

// broker is a fake protocol that needs no network, for tests on a simulated clock.
type broker struct {
	connect, send  func(context.Context) error // a nil function succeeds
	opened, closed atomic.Int64
}

type brokerConnection struct{ *broker }

func (c brokerConnection) send(ctx context.Context, _ *Message) error {
	return call(ctx, c.broker.send)
}
func (c brokerConnection) broken() bool { return false }
func (c brokerConnection) close()       { c.closed.Add(1) }

func call(ctx context.Context, f func(context.Context) error) error {
	if f == nil {
		return nil
	}
	return f(ctx)
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func withBroker(t *testing.T, test func(*testing.T, *broker, *Sender)) {
	synctest.Test(t, func(t *testing.T) {
		b := new(broker)
		protocols["test"] = func(ctx context.Context, _ *notifyconfig.Target, _ dialer) (connection, error) {
			b.opened.Add(1)
			return brokerConnection{b}, call(ctx, b.connect)
		}
		t.Cleanup(func() { delete(protocols, "test") })
		test(t, b, open(t, notifyconfig.Target{Type: "test", Token: "Bearer the-token", Password: "the-password"}))
	})
}

func TestAConnectionIsKeptUntilAMessageGoesUnanswered(t *testing.T) {
	withBroker(t, func(t *testing.T, b *broker, s *Sender) {
		for range 2 {
			require.NoError(t, s.Send(t.Context(), message))
			synctest.Wait()
		}
		require.EqualValues(t, 1, b.opened.Load())

		b.send = func(ctx context.Context) error {
			<-ctx.Done()
			synctest.Wait()
			return ctx.Err()
		}
		began := time.Now()
		require.ErrorContains(t, s.Send(t.Context(), message), "did not acknowledge the message in time")
		require.Equal(t, sendTimeout, time.Since(began))

		b.send = nil
		require.NoError(t, s.Send(t.Context(), message))
		require.EqualValues(t, 2, b.opened.Load())

		s.Close()
		assert.EqualValues(t, 2, b.closed.Load())
		assert.Error(t, s.Send(t.Context(), message))
	})
}

func TestMessagesShareOneAttemptToConnect(t *testing.T) {
	withBroker(t, func(t *testing.T, b *broker, s *Sender) {
		b.connect = hang
		results := make(chan error)
		for range 3 {
			go func() { results <- s.Send(t.Context(), message) }()
		}
		for range 3 {
			assert.ErrorContains(t, <-results, "did not answer within 10s")
		}
		assert.EqualValues(t, 1, b.opened.Load())
		b.connect = nil
		assert.NoError(t, s.Send(t.Context(), message))
	})
}

// The error of Send is stored in the worker's row and shown to users.
func TestAnErrorIsOneShortLineWithoutSecrets(t *testing.T) {
	withBroker(t, func(t *testing.T, b *broker, s *Sender) {
		b.send = func(context.Context) error {
			return errors.New("bad the-token\nor\x1bthe-password" + strings.Repeat("!", 2*errorBytesMax))
		}
		text := errs.Message(s.Send(t.Context(), message))
		assert.Equal(t, "bad (hidden) or (hidden)", strings.TrimRight(text, "!"))
		assert.Len(t, text, errorBytesMax)
	})
}
