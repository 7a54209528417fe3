package takeover

import (
	"io/fs"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/internal/minio/miniofolder"
	"minikv/internal/testutil/foldertest"
)

// busyDrive is the drive of a MinIO that writes until stop.
type busyDrive struct {
	fstest.MapFS
	stop time.Time
	skew time.Duration
}

func (d busyDrive) Lstat(name string) (fs.FileInfo, error) {
	sinceStop := max(time.Since(d.stop), 0)
	d.MapFS[".minio.sys/tmp"].ModTime = time.Now().Add(d.skew - sinceStop)
	return d.MapFS.Lstat(name)
}

func TestWaitForAQuietFolderIsLimited(t *testing.T) {
	for _, c := range []struct{ writesFor, skew, want time.Duration }{
		{writesFor: -time.Minute},
		{want: quietMin},
		{skew: time.Hour, want: quietMin},
		{writesFor: 10 * time.Second, want: 10*time.Second + quietAfterWrite},
		{writesFor: time.Hour, want: quietWaitMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			drive := busyDrive{foldertest.New(foldertest.Layout{}).Drives[0], began.Add(c.writesFor), c.skew}
			folder, err := miniofolder.OpenFS([]miniofolder.Drive{{FS: drive}}, miniofolder.Secrets{})
			require.NoError(t, err)
			g := &Takeover{Log: zap.NewNop()}
			require.NoError(t, g.awaitQuietFolder(t.Context(), folder, quietMin, began.Add(quietWaitMax)))
			require.Equal(t, c.want, time.Since(began), "%+v", c)
		})
	}
}
