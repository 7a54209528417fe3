package monitor

import (
	"encoding/binary"
	"math"
)

// The counters of a sample. The numbers of the counters and gauges must not change, because the
// history file and the calls between nodes depend on them.
const (
	clientErrors = iota
	serverErrors
	bytesIn
	bytesOut
	counterCount
)

// Gauge names a value that a node measures at the end of each interval.
type Gauge int

// The gauges of a sample. Each node reports only the gauges of its roles.
const (
	Gateway Gauge = iota // 1 if the node has the gateway role
	UsedBytes
	FreeBytes
	Objects
	ObjectBytes
	MissingReplicas
	RaftLag
	MemoryBytes
	cpuMillis // CPU time in the interval
	gaugeCount
)

// sample holds the measurements of one node in one interval.
type sample struct {
	end      int64  // the end of the interval, in Unix seconds
	millis   uint64 // milliseconds of the interval in which the node was running
	has      uint64 // bit set of the gauges that were measured
	gauges   [gaugeCount]uint64
	counters [counterCount]uint64
	latency  [classCount]histogram
}

func (s *sample) set(g Gauge, v uint64) { s.has, s.gauges[g] = s.has|1<<g, v }

func (s *sample) measured(g Gauge) bool { return s.has&(1<<g) != 0 }

// extend merges a later sample of the same node into s.
func (s *sample) extend(later *sample) {
	s.millis += later.millis
	for g := range gaugeCount {
		switch v := later.gauges[g]; {
		case !later.measured(g):
		case g == cpuMillis:
			s.set(g, s.gauges[g]+v)
		case g == RaftLag || g == MissingReplicas: // keep the maximum, so that a short peak stays visible
			s.set(g, max(s.gauges[g], v))
		default:
			s.set(g, v)
		}
	}
	for i, n := range later.counters {
		s.counters[i] += n
	}
	for i := range later.latency {
		s.latency[i].add(&later.latency[i])
	}
}

// values calls visit with each field except end, in the order of the encoding. New values must be
// added at the end.
func (s *sample) values(visit func(*uint64)) {
	visit(&s.millis)
	visit(&s.has)
	for i := range s.gauges {
		visit(&s.gauges[i])
	}
	for i := range s.counters {
		visit(&s.counters[i])
	}
	for class := range s.latency {
		for i := range s.latency[class] {
			visit(&s.latency[class][i])
		}
	}
}

// packed is an encoded sample, a sequence of varints. The first is the sample's end. Each nonzero
// value follows as a pair: the number of zero values before it, and the value itself. Most latency
// buckets are empty, so a sample takes about 40 bytes on an idle node and 200 on a busy one.
type packed []byte

func (s *sample) pack() packed {
	b := binary.AppendUvarint(make([]byte, 0, 64), uint64(s.end))
	zeros := uint64(0)
	s.values(func(v *uint64) {
		if *v == 0 {
			zeros++
			return
		}
		b, zeros = binary.AppendUvarint(binary.AppendUvarint(b, zeros), *v), 0
	})
	return b
}

func (p packed) end() int64 {
	end, _ := binary.Uvarint(p)
	return int64(end & math.MaxInt64)
}

// unpack decodes the well-formed prefix of p, and ignores values that a later release has added.
func (p packed) unpack() *sample {
	next := func() (v uint64) {
		v, n := binary.Uvarint(p)
		if n <= 0 {
			p = nil
			return 0
		}
		p = p[n:]
		return v
	}
	s := &sample{end: p.end()}
	next()
	zeros := next()
	s.values(func(v *uint64) {
		if zeros > 0 {
			zeros--
			return
		}
		*v, zeros = next(), next()
	})
	return s
}
