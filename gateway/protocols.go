package gateway

import (
	"slices"

	"minikv/gateway/api/console"
	"minikv/gateway/api/iamapi"
	"minikv/gateway/api/icebergapi"
	"minikv/gateway/api/kmsapi"
	"minikv/gateway/api/minioapi"
	"minikv/gateway/api/s3api"
	"minikv/gateway/api/standbyapi"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/gateway/server/s3port"
)

// protocols returns the table of the protocols on the S3 port. A request goes to the first row that
// matches its host, method, path or signature scope.
func (s *Server) protocols(cfg Config, port s3port.Config) []s3port.Protocol {
	s3 := s3api.New(port, s3api.Config{
		AnyRegion: cfg.Region == "", Websites: normalizeDomains(cfg.Websites), RESTBucket: cfg.Bound,
		Encrypts: cfg.Encrypts, CustomerKeysPlain: cfg.CustomerKeysPlain, DefaultMaster: cfg.DefaultMaster,
		ConsoleURL: cfg.consoleURL, Watches: cfg.watches, AsMinIO: cfg.asMinIO,
	})
	s.api = s3.Protocol()
	table := []s3port.Protocol{
		s3port.Malformed,                       // an ambiguous or oversized request head
		s3.Website(),                           // a host below a website domain
		s3.Preflight(),                         // OPTIONS
		iamapi.Protocol,                        // an action sent to /, signed for IAM or STS or unsigned
		kmsapi.Protocol,                        // X-Amz-Target: TrentService.*
		minioapi.Admin(cfg.Directory, cfg.Now), // /minio/admin/, unless it means a bucket
		minioapi.Health(s.checkReady, cfg.dev), // /minio/health/, unsigned
		minioapi.Metrics,                       // MinIO's paths for Prometheus, not signed for S3
		standbyapi.Protocol(cfg.meta),          // a POST with Minikv-Standby-Request
		s3.Protocol(),                          // everything else
	}
	if cfg.iceberg { // /_iceberg/v1/, unless the host names a bucket
		catalog := icebergapi.Protocol(icebergapi.Config{PlaintextSecrets: cfg.plaintextBasic, RESTBucket: cfg.Bound})
		table = slices.Insert(table, len(table)-1, catalog)
	}
	if cfg.started != nil { // Only malformed requests are refused earlier.
		table = slices.Insert(table, 1, minioapi.Starting(cfg.started))
	}
	return table
}

// Extensions returns the names of the operations that no exported package lists, so that the
// access control test can cover them. Each name begins with its API: minio-s3, minio-admin,
// standby, console or iceberg.
func Extensions() (names []string) {
	for _, op := range s3api.MinIOOperations() {
		names = append(names, "minio-s3 "+op.Name)
	}
	for _, name := range minioapi.Calls() {
		names = append(names, "minio-admin "+name)
	}
	for name, number := range standbypb.Operation_value {
		if standbypb.Operation(number) != standbypb.Operation_UNKNOWN {
			names = append(names, "standby "+name)
		}
	}
	for _, name := range console.Routes() {
		names = append(names, "console "+name)
	}
	for _, name := range icebergapi.Routes() {
		names = append(names, "iceberg "+name)
	}
	slices.Sort(names)
	return names
}
