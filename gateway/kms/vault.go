package kms

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/telemetry/tracing"
)

const (
	vaultTimeout   = 10 * time.Second
	vaultAnswerMax = 64 << 10
)

// errRetired means that the version of the Vault key that encrypted a data key may no longer
// decrypt.
var errRetired = errors.New("the version that encrypted the data key is below min_decryption_version; " +
	"lower that, run `minikv keyring rotate`, and raise it again")

// FollowStandby is the CheckRedirect function for a Vault's HTTP client. A standby Vault node that
// does not forward requests redirects them to the active node. Only one such redirect is followed,
// and never from https to http, because the request contains the token and a data key.
//
// Source: https://developer.hashicorp.com/vault/docs/concepts/ha
func FollowStandby(next *http.Request, via []*http.Request) error {
	switch {
	case len(via) > 1:
		return errors.New("the Vault redirected the request twice")
	case next.Response.StatusCode != http.StatusTemporaryRedirect:
		return http.ErrUseLastResponse
	case via[0].URL.Scheme == "https" && next.URL.Scheme != "https":
		return errors.New("the Vault redirected from https to http: set its api_addr to an https address")
	}
	return nil
}

// Vault is a client for the transit secrets engine of HashiCorp Vault, or of a compatible server.
//
// Source: https://developer.hashicorp.com/vault/api-docs/secret/transit
type Vault struct {
	Address   string // https://HOST:PORT
	Mount     string // mount path of the transit engine
	TokenFile string // read for each request, because an agent may renew the token
	Client    *http.Client
}

// Encrypt encrypts a data key with the named Vault key.
func (v *Vault) Encrypt(ctx context.Context, key string, plain []byte) ([]byte, error) {
	var a struct{ Ciphertext string }
	err := v.call(ctx, "encrypt", key, map[string]string{"plaintext": base64.StdEncoding.EncodeToString(plain)}, &a)
	return []byte(a.Ciphertext), err
}

// Decrypt decrypts a data key with the named Vault key.
func (v *Vault) Decrypt(ctx context.Context, key string, sealed []byte) ([]byte, error) {
	var a struct{ Plaintext string }
	if err := v.call(ctx, "decrypt", key, map[string]string{"ciphertext": string(sealed)}, &a); err != nil {
		return nil, err
	}
	return base64.StdEncoding.DecodeString(a.Plaintext)
}

func (v *Vault) call(ctx context.Context, verb, key string, request map[string]string, into any) (err error) {
	const op = "kms.Vault"
	ctx, span := tracing.Start(ctx, "kms.request")
	defer func() { span.Text("minikv.kms.operation", verb).End(err) }()
	if strings.ContainsAny(key, "/?#") || strings.Trim(key, ".") == "" {
		return s3.NewError(s3.CodeKMSNotFound, "Key '"+key+"' does not exist")
	}
	token, err := os.ReadFile(v.TokenFile)
	if err != nil {
		return errs.WrapKind(op, errs.Unavailable, err)
	}
	ctx, cancel := context.WithTimeout(ctx, vaultTimeout)
	defer cancel()
	body, err := json.Marshal(request)
	if err != nil {
		return errs.Wrap(op, err)
	}
	to := strings.TrimSuffix(v.Address, "/") + "/v1/" + v.Mount + "/" + verb + "/" + url.PathEscape(key)
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
	if err != nil {
		return errs.Wrap(op, err)
	}
	r.Header.Set("X-Vault-Token", strings.TrimSpace(string(token)))
	r.Header.Set("Content-Type", "application/json")
	res, err := v.Client.Do(r)
	if err != nil {
		return errs.WrapKind(op, errs.Unavailable, err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, vaultAnswerMax))
	if err != nil {
		return errs.WrapKind(op, errs.Unavailable, err)
	}
	var a struct {
		Data   json.RawMessage
		Errors []string
	}
	if err = json.Unmarshal(text, &a); err == nil && res.StatusCode == http.StatusOK {
		err = json.Unmarshal(a.Data, into)
	}
	messages := strings.Join(a.Errors, "; ")
	switch {
	case err == nil && res.StatusCode == http.StatusOK:
		return nil
	case strings.Contains(messages, "(too old)"):
		return errs.WrapKind(op, errs.Unavailable, fmt.Errorf("the Vault refuses to %s with the key %s: %w", verb, key, errRetired))
	case strings.Contains(messages, "key not found"):
		return s3.NewError(s3.CodeKMSNotFound, "Key '"+key+"' does not exist")
	}
	return errs.E(op, errs.Unavailable, "the Vault answered %s to %s with the key %s: %s", res.Status, verb, key, messages)
}
