package node

import (
	"path/filepath"
	"strings"

	"go.uber.org/zap"

	"minikv/internal/certs"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/config"
	"minikv/internal/errs"
)

// setUpSecurity configures the authentication and encryption between nodes.
func (b *backend) setUpSecurity() error {
	roles, err := certs.ParseRoles(strings.Join(b.cfg.Roles, ","))
	if err != nil {
		return err
	}
	secret, err := secure.NewSecret([]byte(b.cfg.ClusterSecret))
	if err != nil {
		return err
	}
	b.security = &secure.Config{
		Self: certs.Identity{Node: b.cfg.Node, Roles: roles}, Secret: secret, AllowPlaintext: b.cfg.ClusterPlaintext,
	}
	if old := b.cfg.ClusterSecretOld; old != "" {
		if b.security.Old, err = secure.NewSecret([]byte(old)); err != nil {
			return err
		}
	}
	switch b.cfg.ClusterTLS {
	case "":
		return nil
	case config.ClusterTLSAuto:
		b.security.TLS, err = secure.OwnSource(b.security.Self)
		return errs.Wrap("cluster-tls", err)
	}
	cert, key := certs.NodeFiles(b.cfg.ClusterTLS, b.cfg.Node)
	files := secure.Files{Cert: cert, Key: key, CA: filepath.Join(b.cfg.ClusterTLS, certs.CACertFile)}
	b.security.TLS, err = secure.OpenSource(files, func(err error) { b.log.Warn("cannot load the changed certificates", zap.Error(err)) })
	if err != nil {
		return errs.Wrap("cluster-tls", err)
	}
	if id := b.security.TLS.Identity(); id.Node != b.cfg.Node || id.Roles&roles != roles {
		return errs.E("cluster-tls", errs.Invalid, "the certificate was issued for %s, but this node is %s", id, b.security.Self)
	}
	return nil
}
