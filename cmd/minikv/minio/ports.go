package minio

import (
	"context"
	"net"
)

// The address of the REST API. MinIO has no such port, so a conflict must not prevent the start.
const (
	restDefault = "127.0.0.1:5000"
	restAnyPort = "127.0.0.1:0"
)

// reservePorts opens the ports that the server can do without. It keeps them open for the server,
// because another one may be starting at the same time.
func (p *plan) reservePorts() {
	p.reserved = map[string]net.Listener{}
	p.skipBusyConsolePort()
	_, inFile := p.file["MINIKV_REST"]
	if inFile || p.vars["MINIKV_REST"] != "" {
		return
	}
	usedForS3 := portOf(p.settings["MINIKV_S3"]) == portOf(restDefault)
	if usedForS3 || p.reserve(restDefault) != nil {
		p.settings["MINIKV_REST"] = restAnyPort
	}
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address) // newPlan has validated the address.
	return port
}

func (p *plan) reserve(address string) error {
	l, err := net.Listen("tcp", address)
	if err == nil {
		p.reserved[address] = l
	}
	return err
}

// listen opens a port for the server, or hands over a reserved one.
func (p *plan) listen(ctx context.Context, network, address string) (net.Listener, error) {
	p.reservedMu.Lock()
	defer p.reservedMu.Unlock()
	if l := p.reserved[address]; l != nil {
		delete(p.reserved, address)
		return l, nil
	}
	return new(net.ListenConfig).Listen(ctx, network, address)
}
