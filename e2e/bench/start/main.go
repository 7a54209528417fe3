// Command start measures the startup time of a minikv binary, from exec to the first signed PUT
// that returns 200, and its idle memory.
//
//	go run ./e2e/bench/start -bin bin/minikv
//	go run ./e2e/bench/start -bin bin/minikv-c69c506 -bin bin/minikv -bin bin/minikv
//
// Several binaries are measured alternately. Giving the same binary twice shows the noise.
//
// Each row shows the best run and the median, because other work on the machine can only add time.
// For the best run, it also shows the process's CPU time, and how long its threads were runnable
// but waiting for a CPU.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"minikv/internal/throttle"
	"minikv/sigv4"
)

const (
	accessKey    = "start"
	secretKey    = "start-secret"
	startTimeout = 30 * time.Second
)

type settings struct {
	bin, args string
	s3, rest  string // listen addresses
	idle      time.Duration
}

func main() {
	var s settings
	runs := flag.Int("runs", 20, "starts of each kind")
	dir := flag.String("dir", "", "directory for data, on the disk to measure; default a temporary one here")
	var binaries []string
	flag.Func("bin", "the `binary` to measure (default bin/minikv); repeat it to compare binaries", func(bin string) error {
		binaries = append(binaries, bin)
		return nil
	})
	flag.StringVar(&s.args, "args", "", "further flags of minikv serve")
	flag.DurationVar(&s.idle, "idle", 10*time.Second, "rest before the memory is looked at")
	flag.Parse()
	if binaries == nil {
		binaries = []string{"bin/minikv"}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := s.run(ctx, binaries, *dir, *runs); err != nil {
		fmt.Fprintln(os.Stderr, "start:", err)
		os.Exit(1)
	}
}

// measurement holds the timings of one start of a process.
type measurement struct {
	took        time.Duration // from exec to the first successful PUT
	ran, waited time.Duration // time on a CPU and waiting for one, summed over all threads
}

// kinds names the states of the data directory at a start, in the order in which one run goes
// through them.
var kinds = [...]string{"an empty folder", "after SIGTERM", "after SIGKILL"}

func (s settings) run(ctx context.Context, binaries []string, base string, runs int) error {
	if runs < 1 {
		return fmt.Errorf("-runs is %d; it must be at least 1", runs)
	}
	dir, err := os.MkdirTemp(cmp.Or(base, "."), "start-data-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	data := filepath.Join(dir, "data")
	all := make([][len(kinds)][]measurement, len(binaries))
	for i := range runs * len(binaries) {
		b := (i + i/len(binaries)) % len(binaries) // Each round begins with a different binary.
		s.bin = binaries[b]
		for k, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL, syscall.SIGTERM} {
			one, err := s.measureStart(ctx, data, sig, nil)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", s.bin, kinds[k], err)
			}
			all[b][k] = append(all[b][k], one)
		}
		if err := os.RemoveAll(data); err != nil {
			return err
		}
	}
	fmt.Println("| start in | binary | best ms | median ms | computed ms | waited for a processor ms |\n|---|---|---|---|---|---|")
	for k, kind := range kinds {
		for b, bin := range binaries {
			of := all[b][k]
			slices.SortFunc(of, func(a, b measurement) int { return cmp.Compare(a.took, b.took) })
			fmt.Printf("| %s | %s | %.0f | %.0f | %.0f | %.0f |\n", kind, bin, ms(of[0].took), ms(of[len(of)/2].took), ms(of[0].ran), ms(of[0].waited))
		}
	}
	fmt.Println()
	for b, bin := range binaries {
		s.bin = bin
		_, err := s.measureStart(ctx, filepath.Join(dir, fmt.Sprint("idle", b)), syscall.SIGTERM, func(pid int) error {
			if err := throttle.Sleep(ctx, s.idle); err != nil {
				return err
			}
			return printMemory(bin, pid, s.idle)
		})
		if err != nil {
			return fmt.Errorf("%s, idle: %w", bin, err)
		}
	}
	return nil
}

func ms(d time.Duration) float64 { return d.Seconds() * 1000 }

// measureStart starts the binary, measures the time until a PUT succeeds, and stops the process
// with sig. If inspect is not nil, it is called before the process is stopped.
func (s settings) measureStart(ctx context.Context, data string, sig syscall.Signal, inspect func(pid int) error) (one measurement, err error) {
	if s.s3, err = freeAddr(); err == nil {
		s.rest, err = freeAddr()
	}
	if err != nil {
		return one, err
	}
	args := append([]string{"serve", "--data", data, "--s3", s.s3, "--rest", s.rest}, strings.Fields(s.args)...)
	cmd := exec.CommandContext(ctx, s.bin, args...)
	cmd.Env = append(os.Environ(), "MINIKV_ROOT_USER="+accessKey, "MINIKV_ROOT_PASSWORD="+secretKey)
	log, err := os.Create(data + ".log")
	if err != nil {
		return one, err
	}
	defer func() { _ = log.Close() }()
	cmd.Stdout, cmd.Stderr = log, log
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return one, err
	}
	err = s.put(ctx, began)
	one.took = time.Since(began)
	one.ran, one.waited = schedulerTimes(cmd.Process.Pid)
	if err == nil && inspect != nil {
		err = inspect(cmd.Process.Pid)
	}
	_ = cmd.Process.Signal(sig)
	_ = cmd.Wait() // Wait returns an error after SIGKILL, which is expected.
	if err != nil {
		text, _ := os.ReadFile(data + ".log")
		err = fmt.Errorf("%w\n%s", err, text)
	}
	return one, err
}

// put retries a signed PUT until it succeeds or startTimeout has passed. The first attempts fail
// because the server is not listening yet.
func (s settings) put(ctx context.Context, began time.Time) error {
	client := &http.Client{Transport: &http.Transport{}, Timeout: startTimeout}
	defer client.CloseIdleConnections()
	for {
		r, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+s.s3+"/minikv/first", strings.NewReader("first"))
		if err != nil {
			return err
		}
		if _, err := (sigv4.Signer{AccessKey: accessKey, SecretKey: secretKey, Region: "us-east-1"}).Sign(r, "UNSIGNED-PAYLOAD", time.Now()); err != nil {
			return err
		}
		resp, err := client.Do(r)
		if err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return nil
			}
			err = fmt.Errorf("the PUT answers %s", resp.Status)
		}
		if time.Since(began) > startTimeout || ctx.Err() != nil {
			return err
		}
		time.Sleep(500 * time.Microsecond) // Poll, because there is no event to wait for.
	}
}

func freeAddr() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer func() { _ = l.Close() }()
	return l.Addr().String(), nil
}
