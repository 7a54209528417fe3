package kv

import (
	"errors"
	"testing"
)

// BenchmarkGet measures lookups of present and absent keys in a store whose rows are in the last
// level. Absent keys matter because each new object looks up two of them.
func BenchmarkGet(b *testing.B) {
	d := filledDB(b, 300_000, 64<<20)
	for name, from := range map[string]int{"there": 0, "absent": 1_000_000} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			var buf []byte
			for i := 0; b.Loop(); i++ {
				var err error
				if buf, _, err = d.Get(buf[:0], randomKey(from+i%5_000)); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run("newest/"+name, func(b *testing.B) {
			b.ReportAllocs()
			var buf []byte
			for i := 0; b.Loop(); i++ {
				n, err := d.Newest()
				if err == nil {
					buf, _, err = n.Get(buf[:0], randomKey(from+i%5_000))
				}
				if err = errors.Join(err, n.Close()); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
