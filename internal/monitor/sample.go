package monitor

import (
	"encoding/binary"
	"math"
)

// The counters and gauges of a sample. Their numbers are part of the history file and of the calls
// between nodes.
const (
	clientErrors = iota
	serverErrors
	bytesIn
	bytesOut
	counterCount
)

// Gauge names a value that a node measures at the end of each interval.
type Gauge int

// The gauges. A node reports those of its roles.
const (
	Gateway Gauge = iota // 1: the node serves requests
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

// sample is what one node measured in one interval.
type sample struct {
	end      int64  // of the interval, in Unix seconds
	millis   uint64 // how much of the interval the node was running
	has      uint64 // bit set of the gauges that were measured
	gauges   [gaugeCount]uint64
	counters [counterCount]uint64
	latency  [classCount]histogram
}

func (s *sample) set(g Gauge, v uint64) { s.has, s.gauges[g] = s.has|1<<g, v }

func (s *sample) measured(g Gauge) bool { return s.has&(1<<g) != 0 }

// extend adds a later sample of the same node.
func (s *sample) extend(later *sample) {
	s.millis += later.millis
	for g := range gaugeCount {
		switch v := later.gauges[g]; {
		case !later.measured(g):
		case g == cpuMillis:
			s.set(g, s.gauges[g]+v)
		case g == RaftLag || g == MissingReplicas: // a short peak matters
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

// values lists everything but the end, in the order of the encoding. New values go at the end.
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

// packed is an encoded sample: its end, and then for each value that is not zero the number of
// zeros before it and the value, all as varints. Most latency buckets are empty, so a sample takes
// about 40 bytes on an idle node and 200 on a busy one.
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

// unpack decodes as much as is well formed, and ignores values that a later version has added.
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
