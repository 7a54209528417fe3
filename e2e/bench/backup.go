package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"minikv/internal/throttle"
)

// The comparison with restic uses backupObjects random objects of 1 MiB.
const (
	backupObjects = 2000
	backupRounds  = 3
)

// backupBench runs the steps of a measurement until one of them fails.
type backupBench struct {
	*store
	ctx context.Context
	err error
}

// measureBackups compares backups and restores with restic's, and shows how a backup grows with the
// number of objects.
func measureBackups(ctx context.Context, of spec, dir string) error {
	for _, measure := range []func(*backupBench){(*backupBench).compareWithRestic, (*backupBench).measureGrowth} {
		b := &backupBench{store: &store{spec: of, dir: filepath.Join(dir, "backup")}, ctx: ctx}
		b.flags = slices.Concat(b.flags, []string{"--backup.to", "repo", "--backup.password-file", "passphrase", "--backup.every", "off"})
		if b.err = cmp.Or(b.start(ctx, 1), os.WriteFile(b.path("passphrase"), []byte(secretKey), 0o600)); b.err == nil {
			measure(b)
		}
		b.stop(os.Kill)
		if err := cmp.Or(b.err, os.RemoveAll(b.dir)); err != nil {
			return err
		}
	}
	return nil
}

func (b *backupBench) path(name string) string { return filepath.Join(b.dir, name) }

// run returns the seconds that a program and a final sync take.
func (b *backupBench) run(program string, args ...string) float64 {
	if b.err != nil {
		return 0
	}
	cmd := exec.CommandContext(b.ctx, program, args...)
	cmd.Dir, cmd.Env = b.dir, []string{
		"HOME=" + b.dir, "RESTIC_REPOSITORY=restic", "RESTIC_PASSWORD_FILE=passphrase",
		"MINIKV_ENDPOINT=" + b.rest[0], "MINIKV_S3_ENDPOINT=" + b.s3[0], "MINIKV_ACCESS_KEY=" + accessKey, "MINIKV_SECRET_KEY=" + secretKey,
	}
	syscall.Sync()
	begin := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		b.err = fmt.Errorf("%s %q: %w: %s", program, args, err, out)
	}
	syscall.Sync()
	return time.Since(begin).Seconds()
}

func (b *backupBench) remove(name string) { b.err = cmp.Or(b.err, os.RemoveAll(b.path(name))) }

// upload writes every step-th file with random content to a folder, and copies it to the store.
func (b *backupBench) upload(folder string, step int) {
	b.err = cmp.Or(b.err, os.Mkdir(b.path(folder), 0o700))
	content := make([]byte, 1<<20)
	for i := 0; i < backupObjects && b.err == nil; i += step {
		_, _ = rand.Read(content) // never fails
		b.err = os.WriteFile(b.path(fmt.Sprint(folder, "/", i)), content, 0o600)
	}
	b.run(b.bin, "cp", "--recursive", folder, "s3://minikv/files/")
}

// newBytes returns the size of the repository's files that are not in seen, and adds them to it.
func (b *backupBench) newBytes(seen map[string]bool) (bytes float64) {
	b.err = cmp.Or(b.err, filepath.Walk(b.path("repo"), func(name string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() && !seen[name] {
			seen[name], bytes = true, bytes+float64(info.Size())
		}
		return err
	}))
	return bytes
}

func (b *backupBench) firstBackup() float64 {
	b.remove("repo")
	b.run(b.bin, "repo", "init")
	return b.run(b.bin, "repo", "backup")
}

func (b *backupBench) restore() float64 {
	defer b.remove("out")
	return b.run(b.bin, "restore", "--repo", "repo", "--password-file", "passphrase", "--data", "out")
}

func medianSeconds(all []float64) string {
	slices.Sort(all)
	return fmt.Sprintf("%.2f s (%.2f to %.2f)", all[len(all)/2], all[0], all[len(all)-1])
}

func (b *backupBench) compareWithRestic() {
	b.upload("files", 1)
	var backups, restores, resticBackups, resticRestores, copies []float64
	for range backupRounds {
		backups, restores = append(backups, b.firstBackup()), append(restores, b.restore())
		b.run("restic", "init")
		resticBackups = append(resticBackups, b.run("restic", "backup", "files"))
		resticRestores = append(resticRestores, b.run("restic", "restore", "latest", "--target", "out"))
		b.remove("out")
		copies = append(copies, b.run("cp", "-r", "--reflink=never", "files", "out"))
		b.remove("out")
		b.remove("restic")
	}
	seen := map[string]bool{}
	first := b.newBytes(seen)
	b.upload("changed", 100)
	b.run(b.bin, "repo", "backup")
	second := b.newBytes(seen)
	if b.err == nil {
		printHeader(os.Stdout, "Backup of 2,000 objects of 1 MiB", "", "Backup", "Restore")
		printRow(os.Stdout, "minikv", medianSeconds(backups), medianSeconds(restores))
		printRow(os.Stdout, "restic", medianSeconds(resticBackups), medianSeconds(resticRestores))
		printRow(os.Stdout, "`cp -r`, as a control", medianSeconds(copies), "")
		fmt.Printf("\nAfter 1 %% of the objects were overwritten, a backup wrote %.2f %% of the first one's bytes.\n", 100*second/first)
	}
}

func (b *backupBench) measureGrowth() {
	printHeader(os.Stdout, "Backup of objects of 1 KiB", "Objects", "First backup", "Added private memory, MiB", "By three in a row", "Unchanged backup", "Restore")
	done := 0
	for _, objects := range []int{100_000, 1_000_000} {
		err := b.putBatches(b.ctx, objects-done, "1KiB")
		// After a restart, the backup cannot reuse memory that the writes have left.
		b.stop(syscall.SIGTERM)
		b.err, done = cmp.Or(err, b.start(b.ctx, 1)), objects
		if b.err != nil {
			return
		}
		var times []float64
		var byFirst float64
		byAll := b.addedMemory(func() {
			byFirst = b.addedMemory(func() { times = append(times, b.firstBackup()) })
			for range backupRounds - 1 {
				times = append(times, b.firstBackup())
			}
		})
		unchanged, restore := b.run(b.bin, "repo", "backup"), b.restore()
		if b.err != nil {
			return
		}
		printRow(os.Stdout, formatNumber(float64(objects)), medianSeconds(times), formatNumber(byFirst), formatNumber(byAll),
			fmt.Sprintf("%.2f s", unchanged), fmt.Sprintf("%.2f s", restore))
	}
}

// addedMemory returns by how many MiB the server's private memory has risen at most during f.
func (b *backupBench) addedMemory(f func()) float64 {
	pid := b.processes[0].Process.Pid
	before, err := privateMiB(pid)
	running, finished := context.WithCancel(context.Background())
	go func() { defer finished(); f() }()
	peak := before
	for throttle.Sleep(running, 20*time.Millisecond) == nil {
		now, readErr := privateMiB(pid)
		peak, err = max(peak, now), cmp.Or(err, readErr)
	}
	b.err = cmp.Or(b.err, err)
	return peak - before
}
