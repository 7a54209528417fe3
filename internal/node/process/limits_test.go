package process

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func writeFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

func TestCgroupLimit(t *testing.T) {
	const none = "9223372036854771712\n"
	v1 := "4:memory:/docker/ab\n2:cpu,cpuacct:/docker/ab\n0::/\n"
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"version 2, a limit above": {map[string]string{"self": "0::/a/b\n", "a/b/memory.max": "max\n", "a/memory.max": "1000\n"}, 1000},
		"version 2, only high":     {map[string]string{"self": "0::/a\n", "a/memory.max": "max\n", "a/memory.high": "500\n"}, 500},
		"version 2, high above":    {map[string]string{"self": "0::/a/b\n", "a/b/memory.max": "900\n", "a/memory.high": "500\n"}, 500},
		"version 2, max is lower":  {map[string]string{"self": "0::/a\n", "a/memory.max": "400\n", "a/memory.high": "500\n"}, 400},
		"version 2, none":          {map[string]string{"self": "0::/a\n", "a/memory.max": "max\n"}, 0},
		"version 1": {map[string]string{"self": v1, "memory/docker/ab/memory.limit_in_bytes": "2000\n",
			"memory/memory.limit_in_bytes": none}, 2000},
		"version 1 in a container": {map[string]string{"self": v1, "memory/memory.limit_in_bytes": "3000\n"}, 3000},
		"version 1, none":          {map[string]string{"self": v1, "memory/memory.limit_in_bytes": none}, 0},
	} {
		dir := writeFiles(t, c.files)
		got, ok := cgroupLimit(filepath.Join(dir, "self"), dir)
		require.Equal(t, c.want, got, name)
		require.Equal(t, c.want > 0, ok, name)
	}
}

func TestANewCPULimitIsNoticed(t *testing.T) {
	for self, file := range map[string]string{"0::/a/b\n": "a/cpu.max", "2:cpu,cpuacct:/a\n": "cpu,cpuacct/a/cpu.cfs_quota_us"} {
		dir := writeFiles(t, map[string]string{"self": self, file: "100000\n"})
		before := cpuQuotas(filepath.Join(dir, "self"), dir)
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte("400000\n"), 0o600))
		require.NotEqual(t, before, cpuQuotas(filepath.Join(dir, "self"), dir), file)
	}
}

func TestLowOpenFileLimitIsLogged(t *testing.T) {
	files := map[string]string{"VOLUME": ""}
	for i := range 600 {
		files[fmt.Sprintf("%08x.small.seg", i)] = ""
	}
	dir := writeFiles(t, files)
	for limit, want := range map[uint64]int{4096: 1, 65536: 0} {
		core, told := observer.New(zap.WarnLevel)
		WarnDescriptors(dir, limit, zap.New(core))
		require.Equal(t, want, told.Len(), "limit %d", limit)
	}
}

func TestIntoJournal(t *testing.T) {
	open := func(name string) *os.File {
		f, err := os.Create(filepath.Join(t.TempDir(), name))
		require.NoError(t, err)
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	out, stderr := open("out"), open("err")
	require.True(t, IntoJournal(out, stderr, fileID(out)))
	require.False(t, IntoJournal(out, stderr, fileID(stderr)), "a file or pipe is not the journal because standard error is")
	require.False(t, IntoJournal(out, stderr, ""))
	require.False(t, IntoJournal(new(bytes.Buffer), stderr, fileID(stderr)))
}
