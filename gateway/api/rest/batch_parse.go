package rest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"

	"minikv/internal/textenc"
)

// readBatchBody reads the whole body of a batch. It reserves memory from the gateway's body budget
// only after the first batchFreeBytes have arrived, and a client that stalls loses the reservation
// just like a stalled upload. The caller must release held if it is not nil, even after an error.
func (c *call) readBatchBody() (text []byte, held Held, err error) {
	body := http.MaxBytesReader(nil, io.NopCloser(c.body), c.s.memory.batchBodyMax)
	var b bytes.Buffer
	b.Grow(int(min(max(c.size, 0), batchFreeBytes)) + bytes.MinRead)
	if _, err = io.CopyN(&b, body, batchFreeBytes); err != nil {
		if err == io.EOF {
			err = nil
		}
		return b.Bytes(), nil, err
	}
	size := c.size
	if size < 0 {
		size = c.s.memory.batchBodyMax
	}
	rest, done, err := c.receive(body, size)
	defer done()
	if err != nil {
		return nil, nil, err
	}
	if held, err = c.s.cfg.Store.Hold(c.ctx(), c.Account.ID(), c.body.interrupt, size); err != nil {
		return nil, nil, err
	}
	if c.size > 0 {
		b.Grow(int(c.size) - b.Len() + bytes.MinRead) // ReadFrom would otherwise double the buffer
	}
	_, err = b.ReadFrom(progressReader{rest, held})
	held.Whole()
	return b.Bytes(), held, err
}

// progressReader reports the bytes that it reads to held, so that the client is not considered
// stalled.
type progressReader struct {
	io.Reader
	held Held
}

func (c progressReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.held.Got(n)
	return n, err
}

func checkJSONType(v string) error {
	if v == "" {
		return nil
	}
	t, _, err := mime.ParseMediaType(v)
	isJSON := t == "application/json" || strings.HasSuffix(t, "+json")
	// The form type is accepted because curl -d sends it by default.
	accepted := isJSON || t == "application/x-www-form-urlencoded" || t == "text/plain"
	if err != nil || !accepted {
		return newError(http.StatusUnsupportedMediaType, "UnsupportedMediaType", "A batch must have the Content-Type application/json.")
	}
	return nil
}

// parseBatch parses a JSON array of operations, or an object with that array in the field "ops". It
// stops as soon as there are more than batchOpsMax operations, because two bytes of JSON can decode
// to an operation of over a hundred bytes.
func parseBatch(text []byte) ([]batchOp, error) {
	text, err := textenc.Decode("the body", text)
	if err != nil {
		return nil, malformed("The body is not UTF-8, or has a zero byte.")
	}
	if err := checkText(text); err != nil {
		return nil, err
	}
	if list, err := scanBatch(text); err == nil {
		return list, nil
	}
	return decodeBatch(text)
}

// decodeBatch parses a batch with encoding/json, which defines the batches that are accepted and
// the messages for all others.
func decodeBatch(text []byte) ([]batchOp, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	t, err := d.Token()
	var list []batchOp
	switch {
	case err == nil && t == json.Delim('['):
		list, err = decodeOps(d)
	case err == nil && t == json.Delim('{'):
		list, err = decodeObject(d)
	case err == nil:
		err = errors.New("it is neither a list nor an object")
	}
	if err != nil {
		return nil, batchError(err)
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, malformed("The body has unexpected data after the batch.")
	}
	if len(list) == 0 {
		return nil, malformed("The batch has no operations.")
	}
	return list, nil
}

// decodeObject decodes the rest of {"ops": [...]} after the opening brace.
func decodeObject(d *json.Decoder) (list []batchOp, err error) {
	for seen := false; d.More(); seen = true {
		name, err := d.Token()
		switch {
		case err != nil:
			return nil, err
		case name != "ops" || seen:
			return nil, fmt.Errorf("field %.80q is unknown or repeated", name)
		}
		if t, err := d.Token(); err != nil || t != json.Delim('[') {
			return nil, errors.Join(errors.New("ops is not a list"), err)
		}
		if list, err = decodeOps(d); err != nil {
			return nil, err
		}
	}
	_, err = d.Token() // the closing brace
	return list, err
}

// decodeOps decodes the rest of an array of operations after the opening bracket, including the
// closing bracket.
func decodeOps(d *json.Decoder) (list []batchOp, err error) {
	for d.More() {
		if len(list) == batchOpsMax {
			message := fmt.Sprintf("The batch has more than %d operations.", batchOpsMax)
			return nil, newError(http.StatusRequestEntityTooLarge, "EntityTooLarge", message)
		}
		op, err := decodeOp(d)
		if err != nil {
			return nil, err
		}
		list = append(list, op)
	}
	_, err = d.Token() // the closing bracket
	return list, err
}

// decodeOp decodes one operation. A condition, version or TTL that is null becomes empty, and is
// then refused: a client that has failed to get a value must not write without it.
func decodeOp(d *json.Decoder) (op batchOp, err error) {
	const absent = "\xff" // no JSON string decodes to this
	narrowing := []**string{&op.IfMatch, &op.IfNoneMatch, &op.IfRevision, &op.Version, &op.TTL}
	for _, field := range narrowing {
		*field = new(absent)
	}
	err = d.Decode(&op)
	for _, field := range narrowing {
		if *field == nil {
			*field = new("")
		} else if **field == absent {
			*field = nil
		}
	}
	return op, err
}

func batchError(err error) error {
	var own *Error
	if errors.As(err, &own) {
		return own
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	var other *json.UnmarshalTypeError
	if errors.As(err, &other) {
		field, takes := other.Field, "a string" // every field of batchOp is a string
		if field == "" {
			field, takes = "an operation", "an object"
		}
		err = fmt.Errorf("%s is %s, not %s", field, takes, other.Value)
	}
	return malformed("The body is not a batch: %s.", strings.TrimPrefix(err.Error(), "json: "))
}

func malformed(format string, args ...any) *Error {
	return newError(http.StatusBadRequest, "MalformedJSON", fmt.Sprintf(format, args...))
}

// checkText refuses JSON text with lone surrogates. encoding/json would replace them with U+FFFD,
// which would turn different keys into the same key.
func checkText(text []byte) error {
	for i := bytes.IndexByte(text, '\\'); i >= 0 && i+1 < len(text); {
		next := i + 2
		if text[i+1] == 'u' {
			r := hex4(text, i)
			switch {
			case r >= 0xDC00 && r <= 0xDFFF:
				return malformed("The body has a lone surrogate.")
			case r >= 0xD800 && r <= 0xDBFF:
				if low := hex4(text, i+6); low < 0xDC00 || low > 0xDFFF {
					return malformed("The body has a lone surrogate.")
				}
				next = i + 12
			}
		}
		if next >= len(text) {
			return nil
		}
		j := bytes.IndexByte(text[next:], '\\')
		if j < 0 {
			return nil
		}
		i = next + j
	}
	return nil
}

// hex4 returns the value of the escape \uXXXX that begins at b[i], or -1 if there is none.
func hex4(b []byte, i int) int {
	if i+6 > len(b) || b[i] != '\\' || b[i+1] != 'u' {
		return -1
	}
	n := 0
	for _, c := range b[i+2 : i+6] {
		d := strings.IndexByte("0123456789abcdef", c|0x20)
		if d < 0 {
			return -1
		}
		n = n<<4 | d
	}
	return n
}
