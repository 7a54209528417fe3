package audit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.uber.org/zap"

	"minikv/internal/client/egress"
	"minikv/internal/telemetry"
	"minikv/internal/throttle"
)

// HookOptions configures a webhook that receives the audit records.
type HookOptions struct {
	URL    string
	Token  string         // sent in the Authorization header unless it is empty
	Client *egress.Client // closed by Log.Close
}

const (
	hookBodyMax     = 1_000_000 // bytes; nginx and many other proxies accept 1 MiB by default
	hookResponseMax = 64 << 10  // bytes of a response that are read and discarded
	hookPostTimeout = 10 * time.Second
	hookGrace       = 5 * time.Second // how long Close keeps sending queued records
)

var hookBackoff = throttle.Backoff{First: 250 * time.Millisecond, Max: 30 * time.Second}

// webhook sends audit lines to a URL by POST, and retries them until the receiver accepts or
// rejects them.
type webhook struct {
	HookOptions
	log      *zap.Logger
	retryLog telemetry.Seldom
	ctx      context.Context // canceled to abort all requests and retries
	cancel   context.CancelFunc
}

func newWebhook(o HookOptions, log *zap.Logger) *webhook {
	if o.Token != "" && !strings.Contains(o.Token, " ") {
		o.Token = "Bearer " + o.Token
	}
	h := &webhook{HookOptions: o, log: log}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	return h
}

// write sends lines and returns how many of them are lost. If a body is too large or the receiver
// rejects it, write sends each half separately. So only the lines that are rejected individually
// are lost, and they do not block later lines.
func (h *webhook) write(lines []byte) (lost int, err error) {
	first, second := halve(lines)
	if len(lines) <= hookBodyMax || len(second) == 0 {
		if err = h.send(lines); err == nil {
			return 0, nil
		}
		if !errors.Is(err, errRejected) || len(second) == 0 {
			return countLines(lines), err
		}
	}
	lost, err = h.write(first)
	more, later := h.write(second)
	return lost + more, cmp.Or(err, later)
}

// halve splits lines at a line end near the middle. second is empty if there is only one line.
func halve(lines []byte) (first, second []byte) {
	middle := len(lines) / 2
	at := middle + bytes.IndexByte(lines[middle:], '\n') + 1
	if at == len(lines) {
		at = cmp.Or(bytes.LastIndexByte(lines[:middle], '\n')+1, at)
	}
	return lines[:at], lines[at:]
}

// send posts one body until the receiver accepts or rejects it, or the log is closed.
func (h *webhook) send(lines []byte) error {
	for attempt := 1; ; attempt++ {
		err := h.post(lines)
		if err == nil || errors.Is(err, errRejected) {
			return err
		}
		if now, alike := h.retryLog.Tell(); now {
			h.log.Warn("the audit webhook did not accept records; retrying", zap.Error(err), zap.Int64("alike_since", alike))
		}
		if hookBackoff.Wait(h.ctx, attempt) != nil {
			return err
		}
	}
}

// errRejected marks a response from the webhook that a retry of the same body would not change.
var errRejected = errors.New("the webhook rejects the request")

func (h *webhook) post(lines []byte) error {
	ctx, cancel := context.WithTimeout(h.ctx, hookPostTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, h.URL, bytes.NewReader(lines))
	if err != nil {
		return errors.New("the URL is malformed")
	}
	r.Header.Set("Content-Type", "application/x-ndjson")
	if h.Token != "" {
		r.Header.Set("Authorization", h.Token)
	}
	a, err := h.Client.Stream(r)
	if err != nil {
		return h.redactURL(r.URL, err)
	}
	defer a.Body.Close()
	_, _ = io.CopyN(io.Discard, a.Body, hookResponseMax) // only so that the connection can be reused
	if a.StatusCode < http.StatusMultipleChoices {
		return nil
	}
	err = fmt.Errorf("%s responded with status %d", r.URL.Host, a.StatusCode)
	if a.StatusCode/100 == 4 && a.StatusCode != http.StatusRequestTimeout && a.StatusCode != http.StatusTooManyRequests {
		return fmt.Errorf("%w: %w", errRejected, err)
	}
	return err
}

// redactURL returns err without the webhook's URL, whose path or query may contain a secret.
func (h *webhook) redactURL(u *url.URL, err error) error {
	if e := (*url.Error)(nil); errors.As(err, &e) {
		err = e.Err
	}
	return errors.New(strings.ReplaceAll(err.Error(), u.Redacted(), u.Host))
}

// beginClose gives the queued records hookGrace to be sent, and then cancels all requests.
func (h *webhook) beginClose() { time.AfterFunc(hookGrace, h.cancel) }

func (h *webhook) close() {
	h.cancel()
	h.Client.Close()
}
