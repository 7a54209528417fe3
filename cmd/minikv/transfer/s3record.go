package transfer

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"

	"minikv/internal/minio/minioadmin"
)

// recordPath is the path of the admin call with which minikv stores a bucket's record. For other
// servers, and if minikv refuses the call, the record is a file in the user's cache directory.
const recordPath = "minikv-import-record"

// adminUnavailable reports whether an error means that the server does not implement an admin call,
// or refuses it to this caller.
func adminUnavailable(err error) bool {
	status := Status(err)
	return errors.Is(err, errNoCredentials) || status == http.StatusNotImplemented || (status >= 400 && status < 500)
}

func (s *S3) loadRecord(ctx context.Context, bucket string) (text []byte, err error) {
	if s.product() == productMinikv {
		err = s.admin(ctx, minioadmin.Call{Method: http.MethodGet, Path: recordPath, Query: url.Values{"bucket": {bucket}}}, &text)
		failed := err != nil && !adminUnavailable(err)
		if len(text) > 0 || failed {
			return text, err
		}
	}
	if text, err = os.ReadFile(s.cacheFile("records", bucket, "")); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return text, err
}

func (s *S3) saveRecord(ctx context.Context, bucket string, text []byte) error {
	file := s.cacheFile("records", bucket, "")
	if s.product() == productMinikv {
		err := s.admin(ctx, minioadmin.Call{Method: http.MethodPut, Path: recordPath, Query: url.Values{"bucket": {bucket}}, Body: text}, nil)
		if err == nil {
			_ = os.Remove(file) // The file exists only if the server refused an earlier call.
		}
		if !adminUnavailable(err) {
			return err
		}
	}
	if file == "" {
		return errors.New("there is no cache directory: set HOME or XDG_CACHE_HOME")
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return replaceFile(file, text)
}
