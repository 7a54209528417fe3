package s3port

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/s3"
)

// An unauthenticated client cannot hold a connection any longer by sending its body slowly, for
// example the fields of a form upload, than by sending its headers slowly.
func TestUnauthenticatedBodyHasTimeLimit(t *testing.T) {
	c := &Call{}
	c.HTTP = httptest.NewRequest("POST", "/", strings.NewReader("x"))
	r := c.Wire()
	require.False(t, r.deadline.IsZero())
	r.deadline = time.Now().Add(-time.Second)
	_, err := r.Read(make([]byte, 1))
	require.Equal(t, s3.CodeRequestTimeout, s3.ErrorOf(err).Code)
	require.True(t, r.c.unusable)
}
