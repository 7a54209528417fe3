// Package process integrates minikv with the operating system: memory, CPU and open file limits,
// the journal, and systemd notifications.
package process
