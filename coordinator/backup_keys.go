package coordinator

import (
	"google.golang.org/protobuf/proto"

	"minikv/coordinator/backupfile"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// headerKeysBytesMax limits each list of keys in the header of a backup, because a header has at
// most 1 MiB. Keys beyond the limit are not checked before a restore.
const headerKeysBytesMax = 256 << 10

// outerHeader returns the part of a backup's header that shows which external keys the backup
// needs, or nil if it needs none.
func outerHeader(o meta.Outer) *backupfile.Outer {
	if len(o.Ring)+len(o.Vault) == 0 {
		return nil
	}
	return &backupfile.Outer{Ring: marshalKeyRows(o.Ring), Vault: marshalKeyRows(o.Vault)}
}

// OuterKeys returns the encrypted keys in a backup's header: those of the key ring, and data keys
// that Vault has encrypted. Decrypting them needs secrets that are not in the backup.
func OuterKeys(h backupfile.Header) (ring []*metapb.RingRow, vault []*metapb.DataKeyRow, err error) {
	const op = "coordinator.OuterKeys"
	if h.Outer == nil {
		return nil, nil, nil
	}
	for _, b := range h.Outer.Ring {
		row := new(metapb.RingRow)
		if err := proto.Unmarshal(b, row); err != nil {
			return nil, nil, errs.WrapKind(op, errs.Corrupt, err)
		}
		ring = append(ring, row)
	}
	for _, b := range h.Outer.Vault {
		row := new(metapb.DataKeyRow)
		if err := proto.Unmarshal(b, row); err != nil {
			return nil, nil, errs.WrapKind(op, errs.Corrupt, err)
		}
		vault = append(vault, row)
	}
	return ring, vault, nil
}

// marshalKeyRows encodes as many rows as fit into headerKeysBytesMax.
func marshalKeyRows[M proto.Message](rows []M) (all [][]byte) {
	left := headerKeysBytesMax
	for _, row := range rows {
		b, _ := proto.Marshal(row) // cannot fail for a row that was decoded from the database
		if left -= len(b); left < 0 {
			break
		}
		all = append(all, b)
	}
	return all
}
