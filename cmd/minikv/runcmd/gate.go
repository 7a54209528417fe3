package runcmd

import (
	"context"
	"errors"
	"net"
)

// gate is a port whose connections wait in the kernel's queue while the fixtures are loaded through
// a private port. Closing the private port opens the gate.
type gate struct {
	net.Listener
	private net.Listener
}

func (g gate) Accept() (net.Conn, error) {
	conn, err := g.private.Accept()
	if errors.Is(err, net.ErrClosed) {
		return g.Listener.Accept()
	}
	return conn, err
}

func (g gate) Close() error {
	err := g.Listener.Close()
	_ = g.private.Close() // it is closed already if the gate is open
	return err
}

// gates holds the ports of a node by their addresses.
type gates map[string]gate

func (all gates) listen(ctx context.Context, network, address string) (net.Listener, error) {
	var config net.ListenConfig
	public, err := config.Listen(ctx, network, address)
	if err != nil {
		return nil, err
	}
	private, err := config.Listen(ctx, network, freePort)
	if err != nil {
		return nil, errors.Join(err, public.Close())
	}
	g := gate{public, private}
	all[g.Addr().String()] = g
	return g, nil
}

func (all gates) private(public net.Addr) net.Addr { return all[public.String()].private.Addr() }

func (all gates) open() error {
	for _, g := range all {
		if err := g.private.Close(); err != nil {
			return err
		}
	}
	return nil
}
