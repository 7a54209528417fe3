package progress

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// TestLine checks that only a slow command shows a progress line, that the line is erased before
// permanent output, and that it is gone after End.
func TestLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen bytes.Buffer
		l := &Line{w: &screen, width: func() int { return 80 }}
		l.Show(State{What: "reading", Done: 1 << 20, Total: 4 << 20})
		time.Sleep(firstDrawDelay - time.Millisecond)
		l.End()
		require.Empty(t, screen.String(), "a quick command shows nothing")

		l.Show(State{What: "reading", Total: 4 << 20})
		time.Sleep(firstDrawDelay + time.Millisecond)
		l.Show(State{What: "reading", Done: 1 << 20, Total: 4 << 20})
		time.Sleep(drawEvery)
		require.NoError(t, l.Print(&screen, "blob %d is bad\n", 7))
		l.End()
		lines := strings.Split(screen.String(), clearLine)
		require.Len(t, lines, 4)
		require.Equal(t, "reading  [>                   ]   0%  0 B of 4.0 MiB, 1s", lines[1])
		require.Equal(t, "reading  [=====>              ]  25%  1.0 MiB of 4.0 MiB, 5.0 MiB/s, 1s left", lines[2])
		require.Equal(t, "blob 7 is bad\n", lines[3], "the line was gone before, and is not drawn again")
	})
}

func TestStateTextFitsWidth(t *testing.T) {
	s := State{What: "verify\x1b[2J", Done: 3, Unit: "objects", More: "2 bad"}
	require.Equal(t, `"verify\x1b[2J"  3 objects, 1.5/s, 10s; 2 bad`, s.text(1.5, 10*time.Second, 80))
	require.Len(t, s.text(1, time.Second, 20), 20)
	s = State{What: "photos", Done: 1 << 30, Total: 8 << 40, Least: true}
	require.Equal(t, "photos  1.0 GiB of at least 8.0 TiB, 1.0 MiB/s, 10s", s.text(1<<20, 10*time.Second, 80))
}

func TestNoOutputWithoutTerminal(t *testing.T) {
	var out bytes.Buffer
	l := On(&out, false)
	r := l.Reader(strings.NewReader("abc"), "key", 3)
	_, err := io.Copy(io.Discard, r)
	require.NoError(t, err)
	l.End()
	require.Empty(t, out.String())
}
