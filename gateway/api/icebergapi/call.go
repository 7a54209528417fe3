package icebergapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/gateway/server/request"
	"minikv/gateway/server/s3port"
	"minikv/internal/object"
	"minikv/sigv4"
)

// call is one request to the catalog. Its Headers stay nil: no header of the request describes the
// objects that the catalog writes, so none may satisfy a policy condition (C1).
type call struct {
	s3port.Call
	address
	catalog *catalog

	query  sigv4.Query
	body   []byte
	memory *payload.Held // see hold; may be nil
	used   usedKeys
}

// Handle implements request.Handler.
func (c *call) Handle() error {
	c.ApplyCORS(c.Port.CORS)
	if err := c.admit(); err != nil {
		return err
	}
	if err := c.resolveNames(); err != nil {
		return err
	}
	response, err := c.handle(c)
	if denied, ok := errors.AsType[*objects.Denied](err); ok && denied.Action != "" {
		_, key, _ := strings.Cut(denied.Resource, "/")
		c.used.hear(objects.Ask{Action: denied.Action, Key: object.Key(key)}, denied.Decision)
	}
	c.used.addTo(&c.Trail)
	if err != nil {
		return err
	}
	return c.send(response)
}

// admit parses and authenticates the request, applies the rate limits, and reads the body.
func (c *call) admit() (err error) {
	path, query := sigv4.SplitTarget(c.HTTP.RequestURI)
	c.address, err = parsePath(c.HTTP.Method, path)
	c.Operation = "Iceberg" + cmp.Or(c.name, "Unknown")
	if err != nil {
		return err
	}
	if c.query, err = sigv4.ParseQuery(query); err != nil {
		return err
	}
	if err := c.checkParameters(); err != nil {
		return err
	}
	if c.path == tokenPath { // its credentials are in the body
		return nil
	}
	if err := c.authenticate(); err != nil {
		return err
	}
	if err := c.LimitRate(); err != nil {
		return err
	}
	return c.readBody()
}

// amzHeaders are the x-amz-* headers that a request may have. The others ask for features of S3,
// such as encryption with a certain key, that the catalog would not apply.
var amzHeaders = []string{"Date", "Content-Sha256", "Security-Token", "Request-Payer", "User-Agent", "Api-Version", "Cf-Id"}

func (c *call) checkParameters() error {
	for _, p := range c.query {
		if !slices.Contains(c.parameters, p.Name) {
			return badRequest("%s does not take the query parameter %q.", c.name, p.Name)
		}
		if p.Value != c.query.Get(p.Name) {
			return badRequest("The query parameter %q has several values.", p.Name)
		}
	}
	for name := range c.HTTP.Header {
		if rest, ok := strings.CutPrefix(name, "X-Amz-"); ok && !slices.Contains(amzHeaders, rest) {
			return badRequest("The catalog does not take the header %s.", name)
		}
	}
	return nil
}

// readBody reads the body, unless that has been done, and compares it with a verified signature.
func (c *call) readBody() (err error) {
	if c.body != nil {
		return nil
	}
	var body io.Reader = c.Wire()
	if c.Auth != nil {
		if body, err = c.Auth.BodyReader(body); err != nil {
			return err
		}
	}
	if c.body, err = c.ReadWhole(body, c.catalog.bodyMax, 0); err != nil {
		return err
	}
	if int64(len(c.body)) > c.catalog.bodyMax {
		return badRequest("The body has more than %d bytes. Send the changes in several requests.", c.catalog.bodyMax)
	}
	return request.CheckElements(c.body)
}

// decode decodes a JSON body, and refuses unknown fields.
func decode(body []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return badRequest("The body is not valid: %v.", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return badRequest("The body has text after its JSON value.")
	}
	return nil
}

func (c *call) ctx() context.Context { return c.HTTP.Context() }

// hold reserves n bytes of body.budget until the request ends. It replaces an earlier reservation,
// so that no request waits for the budget while it holds a part of it.
func (c *call) hold(n int64) (err error) {
	c.release()
	if c.memory, err = c.Port.Objects.Hold(c.ctx(), c.Account.ID(), c.InterruptResponse, n); err != nil {
		return err
	}
	c.memory.Building()
	return nil
}

// holdRecords reserves memory for decoding entries or a namespace, unless they are small or the
// request has a reservation.
func (c *call) holdRecords(records ...stored) error {
	const freeBytes, decodedFactor = 4 << 10, 32
	size := totalSize(records)
	if size <= freeBytes || c.memory != nil {
		return nil
	}
	return c.hold(decodedFactor * size)
}

func (c *call) release() {
	if c.memory != nil {
		c.memory.Release()
		c.memory = nil
	}
}

// Finish implements request.Handler.
func (c *call) Finish() {
	c.release()
	c.Call.Finish()
}

// progressBytes is how much of a response is written between two reports to the memory budget.
const progressBytes = 128 << 10

func (c *call) send(response any) (err error) {
	c.Set("Cache-Control", "no-store")
	if response == nil || c.method == http.MethodHead {
		c.SendEmpty(http.StatusNoContent)
		return nil
	}
	body, encoded := response.(json.RawMessage)
	if !encoded {
		if body, err = json.Marshal(response); err != nil {
			return err
		}
	}
	if c.memory == nil {
		c.SendAs(s3port.JSON, http.StatusOK, body)
		return nil
	}
	c.Header()["Content-Type"] = s3port.JSON
	c.Set("Content-Length", strconv.Itoa(len(body)))
	c.memory.Sending(int64(cap(body)))
	for piece := range slices.Chunk(body, progressBytes) {
		if _, err := c.Write(piece); err != nil {
			return err
		}
		c.memory.Got(len(piece))
	}
	return nil
}
