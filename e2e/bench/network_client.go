package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"net/http"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

// This file has the requests to a node of a cluster. None is retried. etcd gets the closest request
// of its JSON API.

// randomBytes returns data that no store can compress or deduplicate.
func randomBytes(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // never fails
	return b
}

func (n *node) createBucket(ctx context.Context) error {
	if n.isPeer(etcdStore) || n.sendS3(ctx, http.MethodHead, "", nil, io.Discard) == nil {
		return nil
	}
	return n.sendS3(ctx, http.MethodPut, "", nil, io.Discard)
}

func (n *node) putNew(ctx context.Context, size int) error {
	return n.put(ctx, randomHex(8), randomBytes(size))
}

func (n *node) put(ctx context.Context, key string, data []byte) error {
	if n.isPeer(etcdStore) {
		return n.sendEtcd(ctx, "kv/put", map[string][]byte{"key": []byte(key), "value": data}, io.Discard)
	}
	return n.sendS3(ctx, http.MethodPut, "/"+key, data, io.Discard)
}

func (n *node) head(ctx context.Context, key string) error {
	if n.isPeer(etcdStore) {
		return n.sendEtcd(ctx, "kv/range", map[string][]byte{"key": []byte(key)}, io.Discard)
	}
	return n.sendS3(ctx, http.MethodHead, "/"+key, nil, io.Discard)
}

func (n *node) delete(ctx context.Context, key string) error {
	if n.isPeer(etcdStore) {
		return n.sendEtcd(ctx, "kv/deleterange", map[string][]byte{"key": []byte(key)}, io.Discard)
	}
	return n.sendS3(ctx, http.MethodDelete, "/"+key, nil, io.Discard)
}

// leads reports whether a node of minikv or etcd is the leader.
func (n *node) leads(ctx context.Context) (bool, error) {
	if !n.isPeer(etcdStore) {
		status, err := n.status(ctx)
		return err == nil && status.Leader == n.id, err
	}
	var answer bytes.Buffer
	if err := n.sendEtcd(ctx, "maintenance/status", map[string][]byte{}, &answer); err != nil {
		return false, err
	}
	var status struct {
		Header struct {
			Member string `json:"member_id"`
		}
		Leader string
	}
	err := json.Unmarshal(answer.Bytes(), &status)
	return status.Leader == status.Header.Member, err
}

func (n *node) status(ctx context.Context) (*ops.StatusAnswer, error) {
	admin, err := client.New(client.Config{Endpoint: "http://" + restAddress, AccessKey: accessKey, SecretKey: secretKey, Transport: n.client.Transport})
	if err != nil {
		return nil, err
	}
	return ops.Call(ctx, admin, ops.Status, nil, nil)
}

// sendS3 sends a request for a path below the bucket.
func (n *node) sendS3(ctx context.Context, method, path string, body []byte, answer io.Writer) error {
	q := signedRequest{method: method, url: clientOrigin + "/bench" + path, body: bytes.NewReader(body), length: len(body)}
	return sendSigned(ctx, n.client, q, answer)
}

func (n *node) sendEtcd(ctx context.Context, call string, fields map[string][]byte, answer io.Writer) error {
	body, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, clientOrigin+"/v3/"+call, bytes.NewReader(body))
	if err != nil {
		return err
	}
	return send(n.client, r, answer)
}
