package kms

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
	"minikv/gateway/keyring"
	"minikv/gateway/metadata"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// fakeStore is a metadata.Store that holds only data keys.
type fakeStore struct {
	metadata.Store
	mu   sync.Mutex
	keys []*metapb.DataKeyRow
}

func (m *fakeStore) Layout() *metapb.Layout {
	return &metapb.Layout{Cluster: &metapb.ClusterRow{Level: object.LevelFloor}}
}

func (m *fakeStore) Read(_ context.Context, q *metapb.Query) (*metapb.Answer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := new(metapb.DataKeysAnswer)
	for _, k := range m.keys {
		if q.GetDataKeys() != nil && k.Master == q.GetDataKeys().Master {
			a.Keys = []*metapb.DataKeyRow{k}
		}
	}
	return &metapb.Answer{A: &metapb.Answer_DataKeys{DataKeys: a}}, nil
}

func (m *fakeStore) Do(_ context.Context, c *metapb.Command) (*metapb.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := c.GetPutDataKey()
	m.keys = append(m.keys, &metapb.DataKeyRow{Id: p.Id, Master: p.Master, Sealed: p.Sealed, CreatedMs: time.Now().UnixMilli()})
	return new(metapb.Result), nil
}

type transport func(*http.Request) (*http.Response, error)

func (f transport) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Concurrent requests for a slow Vault key share one call, and do not delay requests for other
// keys. A decrypted data key is cached.
func TestSlowVaultKeyDoesNotBlockOtherKeys(t *testing.T) {
	v := fakeVault(t)
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		v.Client = &http.Client{Transport: transport(func(r *http.Request) (*http.Response, error) {
			if strings.HasSuffix(r.URL.Path, "/slow") {
				<-r.Context().Done()
				return nil, r.Context().Err()
			}
			asked++
			text, _ := json.Marshal(map[string]any{"data": map[string]string{"ciphertext": "x", "plaintext": "a2V5"}})
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(string(text)))}, nil
		})}
		m := new(fakeStore)
		k := New(m, keyring.New(m), Options{Accounts: iam.NewDirectory(nil), Vault: v})
		master := func(name string) string { return ARN("us-east-1", "111111111111", "key", name) }
		var slow sync.WaitGroup
		for range 5 {
			slow.Go(func() {
				_, err := k.Newest(t.Context(), master("slow"))
				require.Error(t, err)
			})
		}
		synctest.Wait()
		began := time.Now()
		_, err := k.Newest(t.Context(), master("quick"))
		require.NoError(t, err)
		require.Zero(t, time.Since(began))
		slow.Wait()
		require.Equal(t, vaultTimeout, time.Since(began), "they ask once")
		for range 8 {
			time.Sleep(newestCacheTTL / 2)
			_, err = k.Newest(t.Context(), master("quick"))
			require.NoError(t, err)
		}
		require.Equal(t, 2, asked, "to make the key, and to open it")
	})
}
