package minio

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strings"

	"minikv/internal/minio/minioenv"
)

// localPaths expands the ranges in the drives, and replaces URLs with their paths. The URLs must
// name one server, at the port of the listen address. The host is not resolved, because a pod may
// get its DNS record only once it is ready.
func localPaths(patterns []string, address string) ([]string, error) {
	var drives []string
	for _, pattern := range patterns {
		drives = append(drives, minioenv.Expand(pattern)...)
	}
	if !slices.ContainsFunc(drives, func(drive string) bool { return strings.Contains(drive, "://") }) {
		return drives, nil
	}
	_, ownPort, _ := net.SplitHostPort(address) // setAddresses has validated the address.
	var first *url.URL
	var paths []string
	for _, drive := range drives {
		u, err := parseDriveURL(drive, ownPort)
		if err != nil {
			return nil, err
		}
		first = cmp.Or(first, u)
		if u.Host != first.Host {
			return nil, usagef(severalServers, strings.Join(patterns, " "), first.Scheme+"://"+first.Host)
		}
		paths = append(paths, u.Path)
	}
	if first.Port() != ownPort {
		return nil, usagef("minio server: the drives are at %s, but this server listens on port %s; set --address :%s",
			first.Host, ownPort, first.Port())
	}
	return paths, nil
}

// parseDriveURL returns a URL whose host is in lower case, and has a port.
func parseDriveURL(drive, defaultPort string) (*url.URL, error) {
	invalid := usagef("minio server: the drive %q is not allowed; allowed: only directories, or only URLs such as http://HOST/DIRECTORY", drive)
	u, err := url.Parse(drive)
	if err != nil {
		return nil, invalid
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	hasExtras := u.User != nil || u.RawQuery != "" || u.Fragment != ""
	if !isHTTP || hasExtras || u.Hostname() == "" || strings.Trim(u.Path, "/") == "" {
		return nil, invalid
	}
	u.Host = net.JoinHostPort(strings.ToLower(u.Hostname()), cmp.Or(u.Port(), defaultPort))
	return u, nil
}

// severalServers is a format for the drives and the URL of one server.
// TestRefusalOfSeveralHostsGivesWorkingSteps runs its commands.
const severalServers = `minio server: %s names several servers. minikv cannot take their drives over in place, and has changed nothing.
To move the deployment into a minikv cluster (docs/guides/migrate-from-minio.md):
  1. Start MinIO again on this host.
  2. Start a minikv node on each host, with an empty directory and a free port (docs/guides/cluster.md; on Kubernetes, use minikv's Helm chart).
     USER and PASSWORD are those of MinIO's root, SECRET has 32 random characters, and NODES is n1=HOST1:5001,n2=HOST2:5001,...
       export MINIKV_ROOT_USER=USER MINIKV_ROOT_PASSWORD=PASSWORD MINIKV_CLUSTER_SECRET=SECRET MINIKV_CLUSTER_TLS=auto
       minikv serve --node NAME --cluster NODES --data DIRECTORY --s3 0.0.0.0:PORT
  3. On one of these hosts, copy the users, buckets and versions while MinIO serves:
       export MINIKV_ACCESS_KEY=USER MINIKV_SECRET_KEY=PASSWORD AWS_ACCESS_KEY_ID=USER AWS_SECRET_ACCESS_KEY=PASSWORD
       minikv import --follow --users --versions --from %s --endpoint http://127.0.0.1:PORT
  4. Stop all writes to MinIO, wait for the next "in step", and press Ctrl-C once. If the command exits with 0, point the clients to minikv.
A new installation needs only step 2. If all these names are one server, pass its directories instead of URLs.`
