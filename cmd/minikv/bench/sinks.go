package bench

import (
	"bytes"
	"encoding/xml"
)

// textSink collects a response body of up to textMax bytes.
type textSink []byte

const textMax = 1 << 20 // in bytes; further data is discarded

// Take implements wire.Sink.
func (t *textSink) Take(p []byte) { *t = append(*t, p[:min(len(p), textMax-len(*t))]...) }

func unescape(text string) string {
	var s string
	if xml.Unmarshal([]byte("<a>"+text+"</a>"), &s) != nil {
		return text
	}
	return s
}

// keyCount is a wire.Sink that counts the keys in a listing response.
type keyCount struct {
	n    int64
	tail []byte // end of the previous piece, in case a tag spans two pieces
}

var keyTag = []byte("<Key>")

// Take implements wire.Sink.
func (k *keyCount) Take(p []byte) {
	keep := len(keyTag) - 1
	var edge [16]byte
	join := append(append(edge[:0], k.tail...), p[:min(len(p), keep)]...)
	k.n += int64(bytes.Count(join, keyTag) + bytes.Count(p, keyTag))
	if len(p) >= keep {
		join = p
	}
	k.tail = append(k.tail[:0], join[max(0, len(join)-keep):]...)
}
