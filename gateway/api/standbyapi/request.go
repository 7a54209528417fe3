package standbyapi

import (
	"bytes"
	"io"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"minikv/gateway/replication/standbyrpc"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/gateway/s3"
)

const (
	// elementsMax limits the nested messages and list items of a request, each of which takes two
	// bytes to send and about elementBytes to decode. A primary sends two for each part of an object,
	// or one for each identity.
	elementsMax  = 1 << 16
	elementBytes = 128
	// shortRequestBytes is the longest request that is decoded without a reservation.
	shortRequestBytes = 2 << 10
	// pageEntries is the number of versions or identities that LIST and COMPARE read at once.
	pageEntries = 1000
)

// readRequest is like standbyrpc.ReadRequest, but reserves the memory for the decoded request.
func (c *call) readRequest(body io.Reader) (*standbypb.Request, int, error) {
	header := c.Get(standbyrpc.RequestHeader)
	digits, _, _ := strings.Cut(header, ":")
	length, _ := strconv.ParseInt(digits, 10, 64) // ReadRequest refuses an invalid length
	if length <= shortRequestBytes || length > standbyrpc.RequestMax {
		return standbyrpc.ReadRequest(header, body)
	}
	text, err := c.ReadWhole(io.LimitReader(body, length), length, elementBytes*min(length/2, elementsMax))
	if err != nil {
		return nil, 0, err
	}
	if countElements(text, new(standbypb.Request).ProtoReflect().Descriptor()) > elementsMax {
		return nil, 0, s3.Errorf(s3.CodeInvalidRequest, "The request has more than %d elements.", elementsMax)
	}
	return standbyrpc.ReadRequest(header, bytes.NewReader(text))
}

// countElements counts the nested messages and list items of an encoded message, up to its first
// malformed field. It stops once there are more than elementsMax.
func countElements(text []byte, message protoreflect.MessageDescriptor) (count int) {
	for count <= elementsMax {
		number, kind, length := protowire.ConsumeField(text)
		if length < 0 {
			return count
		}
		switch field := message.Fields().ByNumber(number); {
		case field == nil:
		case field.Message() != nil && kind == protowire.BytesType:
			_, _, tagLength := protowire.ConsumeTag(text)
			nested, _ := protowire.ConsumeBytes(text[tagLength:])
			count += 1 + countElements(nested, field.Message())
		case field.IsList():
			count++
		}
		text = text[length:]
	}
	return count
}
