package minio

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"minikv/internal/disks"
)

// resolveDataDirs finds the first data folder, and any further disks, among what MinIO's server was
// given: folders, URLs of folders on servers, and rows of either.
func (p *plan) resolveDataDirs(args []string) (string, error) {
	if len(args) == 0 {
		args = strings.Fields(p.vars["MINIO_VOLUMES"])
	}
	if p.vars.On("MINIO_DISTRIBUTED_MODE_ENABLED") {
		return "", errDistributed(p.vars["MINIO_DISTRIBUTED_NODES"])
	}
	if len(args) == 0 {
		if exists(dataBitnami) {
			return dataBitnami, nil
		}
		return dataDefault, nil
	}
	var paths []string
	for _, arg := range args {
		if strings.Contains(arg, "://") {
			return "", errDistributed(strings.Join(args, " "))
		}
		paths = append(paths, expand(arg)...)
	}
	if len(paths) == 1 {
		return paths[0], nil
	}
	if p.useAllDisks(paths) {
		p.disks = paths
	} else {
		p.note("only %s is used: these %d directories are on the same disk. If they should be separate disks, stop the server and mount them", paths[0], len(paths))
	}
	return paths[0], nil
}

func errDistributed(given string) error {
	return usagef("minio server: %s names several servers, but a minikv cluster is configured with --node, --cluster and "+
		"MINIKV_CLUSTER_SECRET (docs/guides/cluster.md). On Kubernetes, use its Helm chart. For a single server, pass its directories", given)
}

// rangePattern is MinIO's notation for names that are counted: {1...4}, {01...12} and {a...f}, also
// with two periods, as shells have them.
var rangePattern = regexp.MustCompile(`\{([0-9]+|[a-z])\.{2,3}([0-9]+|[a-z])\}`)

const rangeMax = 1000

// expand gives all names that a row of them stands for.
func expand(s string) []string {
	at := rangePattern.FindStringSubmatchIndex(s)
	if at == nil {
		return []string{s}
	}
	from, to := s[at[2]:at[3]], s[at[4]:at[5]]
	name := func(i int) string { return string(rune(i)) }
	first, last := int(from[0]), int(to[0])
	if n, err := strconv.Atoi(from); err == nil {
		width := 0
		if from[0] == '0' {
			width = len(from)
		}
		first = n
		last, _ = strconv.Atoi(to) // 0 for a letter: no name
		name = func(i int) string {
			digits := strconv.Itoa(i)
			return strings.Repeat("0", max(0, width-len(digits))) + digits
		}
	}
	var all []string
	for i := first; i <= last && i-first < rangeMax; i++ {
		all = append(all, expand(s[:at[0]]+name(i)+s[at[1]:])...)
	}
	if all == nil {
		return []string{s}
	}
	return all
}

// sameDisk says whether folders, or what is there of the paths to them, lie on one file system.
func sameDisk(paths []string) bool {
	var first uint64
	mounts := disks.ReadMounts()
	for i, path := range paths {
		for !exists(path) && filepath.Dir(path) != path {
			path = filepath.Dir(path)
		}
		st, err := os.Stat(path)
		if err != nil {
			return false
		}
		sys, ok := st.Sys().(*syscall.Stat_t)
		if !ok {
			return false
		}
		dev := uint64(sys.Dev)
		if i == 0 { //nolint:unconvert // its type depends on the system
			first = dev
		} else if dev != first && !mounts.SameDevice(absolute(paths[0]), absolute(path)) {
			return false
		}
	}
	return true
}
