// Command testreport runs go test with the given arguments. It shows the progress, the output of
// failed tests and the result of each package, and ends with the slowest and the skipped tests.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	// Some packages mostly wait for timers, so one more than Go's default keeps the processors busy.
	// A -p in args overrides this.
	packages := fmt.Sprint("-p=", runtime.GOMAXPROCS(0)+1)
	cmd := exec.Command(cmp.Or(os.Getenv("GO"), "go"), append([]string{"test", "-json", packages}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	r := newReport(os.Stdout, countPackages(args))
	err = r.follow(events)
	printSlowest(os.Stdout, r.results)
	printSkips(os.Stdout, r.results)
	printFailures(os.Stdout, r.results)
	return errors.Join(err, cmd.Wait())
}

// countPackages returns the number of packages that args name, or 0 if they have a pattern.
func countPackages(args []string) (n int) {
	for _, arg := range args {
		if strings.HasSuffix(arg, "...") {
			return 0
		}
		if strings.HasPrefix(arg, "./") {
			n++
		}
	}
	return n
}
