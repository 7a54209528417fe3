package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	"minikv/internal/changestream"
)

// watchSilenceMax is after how long without a message a stream counts as broken.
const watchSilenceMax = 3 * changestream.PingEvery

// Watch reads one stream of GET /watch, and calls each for its changes and positions. It returns
// nil if the server has ended the stream because the query does not follow.
func (c *Client) Watch(ctx context.Context, query url.Values, each func(changestream.Event) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(watchSilenceMax, func() { cancel(errors.New("the server has sent nothing for " + watchSilenceMax.String())) })
	defer silence.Stop()
	u := *c.base
	u.Path, u.RawQuery = "/watch", query.Encode()
	resp, err := c.do(ctx, http.MethodGet, &u, nil, 0, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.Header.Get("Content-Type") != "text/event-stream" {
		return &Error{Status: resp.StatusCode, Message: "The server's response is not an event stream.", Foreign: true}
	}
	err = changestream.Read(resp.Body, func(e changestream.Event) error {
		silence.Stop() // each may wait for a reader of the output
		defer silence.Reset(watchSilenceMax)
		switch e.Type {
		case changestream.EventError:
			failure := new(Error)
			if err := json.Unmarshal(e.Data, failure); err != nil {
				return err
			}
			return failure
		case changestream.EventEnd:
			if err := each(changestream.Event{ID: e.ID}); err != nil {
				return err
			}
			return io.EOF
		}
		return each(e)
	})
	if err == io.EOF {
		return nil
	}
	return err
}
