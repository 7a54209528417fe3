package sigv4

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"strings"
	"sync"
	"sync/atomic"
)

// SigningKey is the key that is derived from a secret for one scope. Formatting it does not reveal
// the key (V7).
type SigningKey [32]byte

// String returns a placeholder instead of the key.
func (SigningKey) String() string { return "[signing key]" }

// GoString returns a placeholder instead of the key.
func (SigningKey) GoString() string { return "[signing key]" }

// DeriveKey computes the signing key for a scope, as a chain of HMACs over the date, the region,
// the service and "aws4_request".
func DeriveKey(secret string, scope Scope) SigningKey {
	var m mac
	key := []byte("AWS4" + secret)
	for _, part := range []string{scope.Date, scope.Region, scope.Service, terminator} {
		m.init(key)
		m.inner = append(m.inner, part...)
		sum := m.sum()
		key = sum[:]
	}
	return SigningKey(key)
}

// mac computes HMAC-SHA256 (RFC 2104) over a message that is built in place: append the message to
// inner, and then call sum. It allocates only when inner grows. The messages are short, so the
// standard library's one-shot sha256.Sum256 is the fastest way to hash them.
type mac struct {
	inner []byte                               // key XOR ipad, then the message
	outer [sha256.BlockSize + sha256.Size]byte // key XOR opad, then the inner hash
}

func (m *mac) init(key []byte) {
	var block [sha256.BlockSize]byte
	if len(key) > len(block) {
		sum := sha256.Sum256(key)
		copy(block[:], sum[:])
	} else {
		copy(block[:], key)
	}
	for i, b := range block {
		m.outer[i] = b ^ 0x5c
		block[i] = b ^ 0x36
	}
	m.inner = append(m.inner[:0], block[:]...)
}

// reset starts a new message under the same key.
func (m *mac) reset() { m.inner = m.inner[:sha256.BlockSize] }

func (m *mac) sum() [sha256.Size]byte {
	inner := sha256.Sum256(m.inner)
	copy(m.outer[sha256.BlockSize:], inner[:])
	return sha256.Sum256(m.outer[:])
}

// signature is an HMAC-SHA256 in lower-case hex.
type signature [2 * sha256.Size]byte

func (m *mac) signature() (s signature) {
	sum := m.sum()
	hex.Encode(s[:], sum[:])
	return s
}

// matches reports whether provided equals s, in constant time (V4). A string of a different length
// does not match.
func (s *signature) matches(provided string) bool {
	var p signature
	copy(p[:], provided)
	return s.equal(&p) && len(provided) == len(s)
}

// equal compares two signatures in constant time.
func (s *signature) equal(provided *signature) bool {
	return subtle.ConstantTimeCompare(s[:], provided[:]) == 1
}

// clone returns a copy of the scope whose strings do not keep a request's header from being garbage
// collected. Consecutive calls with an equal scope share one copy, which therefore tends to stay in
// the CPU cache.
func (s Scope) clone() Scope {
	if last := lastScope.Load(); last != nil && *last == s {
		return *last
	}
	s = Scope{strings.Clone(s.Date), strings.Clone(s.Region), strings.Clone(s.Service)}
	lastScope.Store(&s)
	return s
}

var lastScope atomic.Pointer[Scope]

// keyCache holds signing keys in two generations. When the young generation is full, it replaces
// the old one, and a hit in the old generation copies the key to the young one. The cache is thus
// bounded, and keys in use survive. A real key is added only after it has verified a request.
// Requests with unknown access keys add only the keys of dummySecret, one for each scope.
type keyCache struct {
	generationMax int

	mu    sync.RWMutex
	young map[cacheKey]SigningKey
	old   map[cacheKey]SigningKey
}

// cacheKey identifies a cached signing key. It includes a hash of the secret, so that a changed
// secret misses the cache.
type cacheKey struct {
	accessKey string
	scope     Scope
	secret    [sha256.Size]byte
}

func newKeyCache(entriesMax int) *keyCache {
	return &keyCache{generationMax: max(1, entriesMax/2), young: make(map[cacheKey]SigningKey)}
}

func (c *keyCache) get(k *cacheKey) (SigningKey, bool) {
	c.mu.RLock()
	key, ok := c.young[*k]
	if ok {
		c.mu.RUnlock()
		return key, true
	}
	key, ok = c.old[*k]
	c.mu.RUnlock()
	if ok {
		c.put(k, key)
	}
	return key, ok
}

func (c *keyCache) put(k *cacheKey, key SigningKey) {
	own := *k // copy the strings, so that the cache does not retain the request's header
	own.accessKey = strings.Clone(k.accessKey)
	own.scope = k.scope.clone()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.young) >= c.generationMax {
		c.old, c.young = c.young, make(map[cacheKey]SigningKey, c.generationMax)
	}
	c.young[own] = key
}

func (c *keyCache) len() int {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.young) + len(c.old)
}
