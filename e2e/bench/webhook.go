package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"minikv/cmd/minikv/bench"
	"minikv/sigv4"
)

// webhookVariable, followed by webhookDiscards or webhookStalls, is a placeholder for the variables
// of -store. It gives the store's bucket a notification rule for a webhook in this process. The
// webhook either accepts and discards all events, or never responds.
const (
	webhookVariable = "MINIO_NOTIFY_WEBHOOK_ENDPOINT="
	webhookDiscards = "discard"
	webhookStalls   = "stall"
)

// startWebhooks points the stores that have webhookVariable at their webhooks.
func startWebhooks(stores []spec) (stop func()) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.URL.Path == "/"+webhookStalls {
			<-r.Context().Done()
		}
	}))
	for i := range stores {
		s := &stores[i]
		for j, v := range s.env {
			if kind, ok := strings.CutPrefix(v, webhookVariable); ok && (kind == webhookDiscards || kind == webhookStalls) {
				s.webhook, s.env[j] = kind, webhookVariable+server.URL+"/"+kind
			}
		}
		if s.webhook != "" {
			s.env = append(s.env, "MINIO_NOTIFY_WEBHOOK_ENABLE=on")
		}
	}
	return server.Close
}

func (s *store) addNotificationRule(ctx context.Context) error {
	const rule = "<NotificationConfiguration><QueueConfiguration><Queue>arn:minio:sqs::_:webhook</Queue>" +
		"<Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>"
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, s.s3[0]+"/minikv?notification", strings.NewReader(rule))
	if err != nil {
		return err
	}
	signer := sigv4.Signer{AccessKey: accessKey, SecretKey: secretKey, Region: "us-east-1"}
	if _, err := signer.Sign(req, sigv4.UnsignedPayload, time.Now()); err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	body, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("add the notification rule: status %d: %.300s", resp.StatusCode, body)
	}
	if s.webhook != webhookStalls {
		return nil
	}
	// The delivery worker reads ahead until 10,000 changes are waiting. Write more than that now, so
	// that the measurement does not include the reading.
	session, err := s.session(ctx, row{op: bench.BatchPut, size: "1", clients: 1}, 1)
	if err != nil {
		return err
	}
	defer session.Close()
	if err = session.Prepare(ctx, bench.BatchPut); err == nil {
		_, err = session.Turn(ctx, bench.BatchPut, time.Minute, 11)
	}
	return err
}
