package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	"minikv/gateway/events/changestream"
)

// watchSilenceMax is how long a watch stream may go without a message before it is considered
// broken.
const watchSilenceMax = 3 * changestream.PingEvery

// Watch opens one stream of GET /watch, and calls each for every change and every position update.
// It returns nil if the server ends the stream because the query does not ask to follow new
// changes.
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
		// Pause the timer, because the callback may block on a slow reader of the command's output.
		silence.Stop()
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
