package command

import (
	"slices"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/emptyflags"
)

// harmlessIfEmpty has the flags whose empty value does not widen a command.
const harmlessIfEmpty emptyflags.Set = `
	accept-loss action against as base ca-cert cache-control compress content-type data description dir endpoint from-ca-cert
	from-coordinator host id kind on owner password-file region remote-access-key remote-ca-cert remote-region
	remote-secret-key repo rest-endpoint save-in session start storage-class to-ca-cert watch/after
	restore/code storage/set/code restore/replication
	remote/add/name replicate/add/name replicate/primary/name replicate/standby/name
	group/add/policy role/add/policy user/add/policy user/add/group
	policy/attach/user policy/attach/group policy/detach/user policy/detach/group role

	acme.ca backup.ca backup.password-file cluster cluster-tls connections.exempt console.address console.oidc.client-id
	console.oidc.issuer console.oidc.scopes console.url cors default-buckets disks.lost disks.paths domain join ldap.address
	ldap.bind-dn ldap.ca ldap.user-base raft raft-advertise reach.allow rpc rpc-advertise s3-url setup trusted-proxies vault.ca
	vault.token-file website-domain zone healthcheck/node run/node serve/node settings/node`

// refuseEmptyValues runs before every command.
func refuseEmptyValues(c *cobra.Command, args []string) error {
	if err := emptyflags.Check(c, harmlessIfEmpty); err != nil {
		return usageError{err}
	}
	passesThemOn := c.Name() == "run" || c.Name() == cobra.ShellCompRequestCmd
	if slices.Contains(args, "") && !passesThemOn {
		return usagef("an argument is empty; give it a value, or leave it out. Usage: %s", c.UseLine())
	}
	return nil
}
