package raftnet

import (
	"net"
	"strings"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// A coordinator's address in Raft's configuration contains both of its ports, so that any node that
// knows the members can also call them over RPC:
//
//	RPC-HOST:PORT,RAFT-HOST:PORT

// JoinAddresses combines a coordinator's RPC and Raft addresses into its address in Raft's
// configuration.
func JoinAddresses(rpcAddr, raftAddr string) string { return rpcAddr + "," + raftAddr }

// SplitAddress is the inverse of JoinAddresses. It returns errs.Invalid if a part is missing.
func SplitAddress(addr string) (rpcAddr, raftAddr string, err error) {
	rpcAddr, raftAddr, ok := strings.Cut(addr, ",")
	if !ok || rpcAddr == "" || raftAddr == "" {
		return "", "", errs.E("raftnet.SplitAddress", errs.Invalid, "%q does not name an RPC and a Raft address", addr)
	}
	return rpcAddr, raftAddr, nil
}

// RPCAddress returns the RPC address of a server in Raft's configuration. It can be used as
// Confirmer.Address.
func RPCAddress(s raft.Server) (string, error) {
	rpcAddr, _, err := SplitAddress(string(s.Address))
	return rpcAddr, err
}

// Opener returns a function that creates the transport on l once the coordinator's incarnation is
// known. cfg.Advertise must be a result of JoinAddresses. Opener sets cfg.Incarnation and
// cfg.Resolve.
func Opener(l net.Listener, cfg Config) func(raft.ServerID) (raft.Transport, error) {
	cfg.Resolve = func(addr string) string {
		if _, raftAddr, err := SplitAddress(addr); err == nil {
			return raftAddr
		}
		return addr
	}
	return func(id raft.ServerID) (raft.Transport, error) {
		cfg.Incarnation = id
		return New(l, cfg)
	}
}
