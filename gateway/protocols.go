package gateway

import (
	"minikv/gateway/internal/iamapi"
	"minikv/gateway/internal/kmsapi"
	"minikv/gateway/internal/minioapi"
	"minikv/gateway/internal/s3api"
	"minikv/gateway/internal/s3port"
	"minikv/gateway/internal/standbyapi"
)

// protocols returns the table of the protocols on the S3 port. A request goes to the first row that
// matches its host, method, path or signature scope.
func (s *Server) protocols(cfg Config, port s3port.Config) []s3port.Protocol {
	s3 := s3api.New(port, s3api.Config{
		AnyRegion: cfg.Region == "", Websites: normalizeDomains(cfg.Websites), RESTBucket: cfg.Bound,
		Encrypts: cfg.Encrypts, CustomerKeysPlain: cfg.CustomerKeysPlain, DefaultMaster: cfg.DefaultMaster,
		ConsoleURL: cfg.consoleURL, Watches: cfg.watches,
	})
	s.api = s3.Protocol()
	return []s3port.Protocol{
		s3port.Malformed,                       // an ambiguous or oversized request head
		s3.Website(),                           // a host below a website domain
		s3.Preflight(),                         // OPTIONS
		iamapi.Protocol,                        // a form posted to /, signed for IAM or STS or unsigned
		kmsapi.Protocol,                        // X-Amz-Target: TrentService.*
		minioapi.Admin(cfg.Directory, cfg.Now), // /minio/admin/, signed for no region
		minioapi.Health(s.checkReady),          // /minio/health/, unsigned
		standbyapi.Protocol(cfg.meta),          // a POST with Minikv-Standby-Request
		s3.Protocol(),                          // everything else
	}
}
