package harness

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

// Operate calls an admin operation of package internal/ops as root, with POST /admin/v1/NAME, and
// decodes the response into answer.
func (n *Node) Operate(name string, request, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	req, err := http.NewRequest(http.MethodPost, n.REST+"/admin/v1/"+name, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.SetBasicAuth(RootUser, RootPassword)
	client := n.HTTPClient()
	defer client.CloseIdleConnections()
	client.Timeout = 30 * time.Second
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: status %d: %s", name, resp.StatusCode, text)
	}
	return json.Unmarshal(text, answer)
}

// Join starts an additional node with the given roles, and waits until it is ready.
func (f *Fleet) Join(name, roles string) *Node {
	f.t.Helper()
	n := f.addJoining(name, roles)
	n.Run()
	return n
}

// Another creates a second node with the name of an existing one, but with its own data directory
// and ports. It does not start the node.
func (f *Fleet) Another(name, roles string) *Node {
	f.t.Helper()
	first := f.Nodes[name]
	n := f.addJoining(name, roles)
	f.Nodes[name] = first
	return n
}
