package foldertest

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing/fstest"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/reedsolomon"
	"github.com/minio/highwayhash"
	"github.com/tinylib/msgp/msgp"
)

var hashKey = must(hex.DecodeString("4be734fa8e238acd263e83e6bb968552040f935da39f441497e09d1322de36a0"))

// pack appends values as MessagePack, with sorted maps.
func pack(b []byte, values ...any) []byte {
	for _, value := range values {
		switch v := value.(type) {
		case object:
			b = msgp.AppendMapHeader(b, uint32(len(v)))
			for _, name := range slices.Sorted(maps.Keys(v)) {
				b = pack(b, name, v[name])
			}
		case []any:
			b = pack(msgp.AppendArrayHeader(b, uint32(len(v))), v...)
		default:
			b = must(msgp.AppendIntf(b, v))
		}
	}
	return b
}

func writePlain(drive fstest.MapFS, path string, s stored) {
	if dir, ok := strings.CutSuffix(path, "/"); ok {
		drive[dir] = directory(s.Modified)
		return
	}
	for name, value := range s.system {
		s.user[internalPrefix+name] = value
	}
	var data []byte
	var parts []object
	for _, p := range s.parts {
		data = append(data, p.Data...)
		if s.Parts != nil {
			parts = append(parts, object{"number": p.Number, "size": len(p.Data), "actualSize": p.plainSize})
		}
	}
	drive[path] = file(data, s.Modified)
	drive[".minio.sys/buckets/"+path+"/fs.json"] = file(must(json.Marshal(object{"meta": s.user, "parts": parts})), s.Modified)
}

func (l Layout) writeErasure(set []fstest.MapFS, path string, versions []stored) {
	distribution := make([]int, len(set))
	for i := range set {
		distribution[i] = (i+len(path))%len(set) + 1
	}
	for i, drive := range set {
		var records []any
		inline := object{}
		for _, s := range versions {
			isInline := l.Format != XL0 && s.Parts == nil && len(s.Data) <= l.BlockSize/8
			records = append(records, l.record(s, distribution, i, isInline))
			for _, p := range s.parts {
				switch share := l.share(p.Data, distribution[i]-1); {
				case s.DeleteMarker:
				case isInline:
					inline[VersionID(s.UUID)] = share
				default:
					drive[fmt.Sprintf("%s/%s/part.%d", path, VersionID(s.dataDir), p.Number)] = file(share, s.Modified)
				}
			}
		}
		drive[path+"/xl.meta"] = file(l.metaFile(records, inline), versions[len(versions)-1].Modified)
	}
}

// share returns the hash and the shard with the given index for each block of data.
func (l Layout) share(data []byte, index int) (share []byte) {
	code := must(reedsolomon.New(l.Data, l.Parity, reedsolomon.WithMaxGoroutines(1)))
	for block := range slices.Chunk(data, l.BlockSize) {
		shards := must(code.Split(block))
		if index >= l.Data {
			must(0, code.Encode(shards))
		}
		sum := highwayhash.Sum(shards[index], hashKey)
		share = append(append(share, sum[:]...), shards[index]...)
	}
	return share
}

func (l Layout) record(s stored, distribution []int, position int, isInline bool) object {
	id := make([]byte, 16)
	copy(id, s.UUID)
	user, system := object{}, object{}
	for name, value := range s.user {
		user[name] = value
	}
	for name, value := range s.system {
		system[internalPrefix+name] = []byte(value)
	}
	if s.DeleteMarker {
		return object{"Type": 2, "DelObj": object{"ID": id, "MTime": s.Modified.UnixNano(), "MetaSys": system}}
	}
	if isInline && l.Format == XL3 {
		system[internalPrefix+"inline-data"] = []byte("true")
	}
	var numbers, sizes, plainSizes, indexes []any
	for _, p := range s.parts {
		numbers, sizes = append(numbers, p.Number), append(sizes, len(p.Data))
		plainSizes, indexes = append(plainSizes, p.plainSize), append(indexes, p.index)
	}
	return object{"Type": 1, "V2Obj": object{
		"ID": id, "MTime": s.Modified.UnixNano(), "DDir": s.dataDir, "MetaSys": system, "MetaUsr": user,
		"EcM": l.Data, "EcN": l.Parity, "EcBSize": l.BlockSize, "EcIndex": distribution[position], "EcDist": distribution,
		"PartNums": numbers, "PartSizes": sizes, "PartASizes": plainSizes, "PartIdx": indexes,
	}}
}

func (l Layout) metaFile(records []any, inline object) []byte {
	minor := byte(XL0 - l.Format)
	out, meta := []byte{'X', 'L', '2', ' ', 1, 0, minor, 0}, pack(nil, object{"Versions": records})
	switch minor {
	case 0:
		return append(out, meta...)
	case 3:
		meta = pack(nil, 3, 3, len(records))
		for _, r := range slices.Backward(records) {
			meta = pack(meta, []byte("summary"), pack(nil, r))
		}
	}
	out = pack(out, meta)
	if minor >= 2 {
		out = pack(out, uint32(xxhash.Sum64(meta)))
	}
	if len(inline) > 0 {
		out = pack(out, 1, inline)
	}
	return out
}
