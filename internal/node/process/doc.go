// Package process integrates minikv with the operating system: memory, CPU and open file limits,
// the journal, and systemd notifications. Manager talks to systemd. The rest are independent
// functions, such as LimitMemory and ConnectionShares, which package node calls when it starts.
package process
