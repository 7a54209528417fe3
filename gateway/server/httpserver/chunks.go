package httpserver

// Limits of the chunked transfer coding, in bytes.
const (
	chunkLineMax    = 4 << 10
	chunkTrailerMax = 8 << 10
)

// chunkScanner parses a body in chunked transfer coding to find where the body ends. It requires
// CRLF at the end of each line, and rejects a bare LF.
//
// Source: RFC 9112, section 7.1.
type chunkScanner struct {
	state  chunkState
	remain uint64 // bytes of data left in the chunk
	digits int    // hex digits read of the current chunk size
	line   int    // bytes of the current size line, or of all trailers
}

type chunkState uint8

const (
	chunkSize chunkState = iota
	chunkExtension
	chunkSizeLF
	chunkData
	chunkDataCR
	chunkDataLF
	chunkTrailerStart
	chunkTrailerLine
	chunkTrailerLF
	chunkEndLF
)

// scan consumes the next bytes from the connection. It returns how many of them belong to the body,
// and whether they complete the body.
func (c *chunkScanner) scan(b []byte) (n int, done bool, err error) {
	for n < len(b) {
		if c.state == chunkData {
			take := min(uint64(len(b)-n), c.remain)
			c.remain -= take
			n += int(take)
			if c.remain == 0 {
				c.state = chunkDataCR
			}
			continue
		}
		done, err = c.step(b[n])
		n++
		if done || err != nil {
			return n, done, err
		}
	}
	return n, false, nil
}

// step consumes one byte of framing, which is anything but chunk data.
func (c *chunkScanner) step(b byte) (done bool, err error) {
	switch c.state {
	case chunkSize, chunkExtension, chunkSizeLF:
		return false, c.sizeLine(b)
	case chunkDataCR:
		return false, c.expect(b, '\r', chunkDataLF)
	case chunkDataLF:
		*c = chunkScanner{state: chunkDataLF}
		return false, c.expect(b, '\n', chunkSize)
	}
	return c.trailer(b)
}

func (c *chunkScanner) expect(b, want byte, next chunkState) error {
	if b != want {
		return ErrChunkFraming
	}
	c.state = next
	return nil
}

func (c *chunkScanner) sizeLine(b byte) error {
	c.line++
	if c.line > chunkLineMax {
		return ErrChunkFraming
	}
	switch {
	case c.state == chunkSizeLF:
		next := chunkData
		if c.remain == 0 { // the last chunk is empty, and the trailer follows it
			next = chunkTrailerStart
			c.line = 0
		}
		return c.expect(b, '\n', next)
	case b == '\r' && c.digits > 0:
		c.state = chunkSizeLF
	case c.state == chunkExtension && !isForbiddenControl(b): // extensions are skipped
	case c.state == chunkSize && b == ';' && c.digits > 0:
		c.state = chunkExtension
	case c.state == chunkSize && isHexDigit(b) && c.digits < 15: // 60 bits cannot overflow
		c.remain = c.remain<<4 | uint64(hexValue(b))
		c.digits++
	default:
		return ErrChunkFraming
	}
	return nil
}

func (c *chunkScanner) trailer(b byte) (done bool, err error) {
	c.line++
	if c.line > chunkTrailerMax {
		return false, ErrChunkFraming
	}
	switch c.state {
	case chunkTrailerStart:
		if b == '\r' {
			c.state = chunkEndLF
			return false, nil
		}
		if !tokenChar[b] {
			return false, ErrChunkFraming
		}
		c.state = chunkTrailerLine
	case chunkTrailerLine:
		if b == '\r' {
			c.state = chunkTrailerLF
		} else if isForbiddenControl(b) {
			return false, ErrChunkFraming
		}
	case chunkTrailerLF:
		return false, c.expect(b, '\n', chunkTrailerStart)
	case chunkEndLF:
		return true, c.expect(b, '\n', chunkSize)
	}
	return false, nil
}

func hexValue(b byte) byte {
	switch {
	case b <= '9':
		return b - '0'
	case b <= 'F':
		return b - 'A' + 10
	}
	return b - 'a' + 10
}
