package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"time"

	"minikv/sigv4"
)

// signedRequest is an S3 request with an unsigned payload.
type signedRequest struct {
	method, url string
	header      http.Header
	body        io.Reader
	length      int
}

// sendSigned sends a request once, and writes the body of a successful response to answer.
func sendSigned(ctx context.Context, client *http.Client, q signedRequest, answer io.Writer) error {
	r, err := http.NewRequestWithContext(ctx, q.method, q.url, q.body)
	if err != nil {
		return err
	}
	r.ContentLength = int64(q.length)
	maps.Copy(r.Header, q.header)
	signer := sigv4.Signer{AccessKey: accessKey, SecretKey: secretKey, Region: "us-east-1", Service: "s3"}
	if _, err := signer.Sign(r, sigv4.UnsignedPayload, time.Now()); err != nil {
		return err
	}
	return send(client, r, answer)
}

func send(client *http.Client, r *http.Request, answer io.Writer) error {
	resp, err := client.Do(r)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode/100 != 2 {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 300)) // the status is reported even without it
		return fmt.Errorf("%s %s: %s: %s", r.Method, r.URL.Path, resp.Status, text)
	}
	_, err = io.Copy(answer, resp.Body)
	return err
}
