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

	"minikv/internal/pace"
	"minikv/internal/reach"
	"minikv/internal/telemetry"
)

// HookOptions say where lines are sent, too.
type HookOptions struct {
	URL    string
	Token  string        // for Authorization; "": none
	Client *reach.Client // the log closes it
}

const (
	hookBodyMax     = 1_000_000 // bytes; nginx and many other proxies accept 1 MiB by default
	hookResponseMax = 64 << 10  // bytes, which nobody reads
	hookPostTimeout = 10 * time.Second
	hookGrace       = 5 * time.Second // for what waits when the server ends
)

var hookBackoff = pace.Backoff{First: 250 * time.Millisecond, Max: 30 * time.Second}

// webhook gets lines by POST, and the same ones again until it accepts or rejects them.
type webhook struct {
	HookOptions
	log      *zap.Logger
	retryLog telemetry.Seldom
	ctx      context.Context // of all that is sent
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

// write sends lines and returns how many are lost. It halves a body that is too large or that the
// receiver rejects, so that only the lines that are rejected on their own are lost, and none of
// them blocks later ones.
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

// errRejected marks an answer that sending the same body again would not change.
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

// redactURL is the error without the URL, which may have a secret in its path or query.
func (h *webhook) redactURL(u *url.URL, err error) error {
	if e := (*url.Error)(nil); errors.As(err, &e) {
		err = e.Err
	}
	return errors.New(strings.ReplaceAll(err.Error(), u.Redacted(), u.Host))
}

// beginClose gives what waits a while yet.
func (h *webhook) beginClose() { time.AfterFunc(hookGrace, h.cancel) }

func (h *webhook) close() {
	h.cancel()
	h.Client.Close()
}
