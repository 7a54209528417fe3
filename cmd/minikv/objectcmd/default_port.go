package objectcmd

import (
	"context"
	"fmt"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/ops"
)

// These are the default ports of a node (the settings s3 and rest).
const (
	S3Port   = "9000"
	restPort = "5000"
)

// Address is the URL of an S3 API. Warning is set if the URL is a guess.
type Address struct{ URL, Warning string }

// DefaultS3 returns S3Port on the node's host.
func (n *Node) DefaultS3() Address { return n.guess(S3Port) }

func (n *Node) guess(port string) Address {
	s3 := n.at(port)
	return Address{s3, fmt.Sprintf("assuming the S3 API at %s, which %s cannot confirm; set MINIKV_S3_ENDPOINT to its URL", s3, n.rest)}
}

// S3OrDefault is like S3, but falls back to S3Port, because older releases name no port, and a
// transfer does not need the REST API. It refuses that port if there is a sign that it belongs to
// another store, whose objects the transfer could overwrite or delete.
func (n *Node) S3OrDefault(ctx context.Context) (Address, error) {
	if found, err := n.S3(ctx); err == nil {
		return Address{URL: found}, nil
	}
	s3 := checkHealth(ctx, n.send, n.at(S3Port)+s3HealthPath)
	if n.store != "" && s3.header.Get(ops.StoreHeader) == n.store {
		return Address{URL: n.at(S3Port)}, nil
	}
	if why := n.doubtAboutDefault(s3); why != "" {
		return Address{}, errs.E("", errs.Unavailable, "cannot find the S3 API of %s: %s; %s", n.rest, why, endpointRemedy)
	}
	return n.DefaultS3(), nil
}

// doubtAboutDefault returns why S3Port, which has not identified itself as the node's store, may
// belong to another one, or "".
func (n *Node) doubtAboutDefault(s3 health) string {
	switch {
	case n.port != "" && n.port != S3Port:
		return "the node names port " + n.port + ", but its store does not answer there"
	case n.store != "" && s3.header.Get(ops.StoreHeader) != "":
		return "port " + S3Port + " belongs to another store"
	case strings.HasPrefix(s3.header.Get("Server"), "MinIO"):
		return "port " + S3Port + " belongs to MinIO"
	case n.health.isDown() && n.rest.Port() != restPort: // whoever moves one port usually moves both
		return "the node does not answer"
	}
	return ""
}

// PublicS3 returns the address for links. It refuses none, because the recipient of a link may
// reach a port that this machine cannot.
func (n *Node) PublicS3(ctx context.Context) Address {
	switch {
	case n.publicURL != "":
		return Address{URL: n.publicURL}
	case n.port == "":
		return n.DefaultS3()
	}
	if found, err := n.S3OrDefault(ctx); err == nil {
		return found
	}
	return n.guess(n.port)
}
