package coordinator

import (
	"google.golang.org/protobuf/proto"

	"minikv/coordinator/backup"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// headerKeysBytesMax bounds each list of keys in the header of a backup, in bytes: a header has up
// to 1 MiB. What is beyond is not looked at before a restore.
const headerKeysBytesMax = 256 << 10

// outerHeader has the header of a backup say which outer keys it needs; nil: none.
func outerHeader(o meta.Outer) *backup.Outer {
	if len(o.Ring)+len(o.Vault) == 0 {
		return nil
	}
	return &backup.Outer{Ring: marshalKeyRows(o.Ring), Vault: marshalKeyRows(o.Vault)}
}

// OuterKeys is what keys open that a backup does not have.
func OuterKeys(h backup.Header) (ring []*metapb.RingRow, vault []*metapb.DataKeyRow, err error) {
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

func marshalKeyRows[M proto.Message](rows []M) (all [][]byte) {
	left := headerKeysBytesMax
	for _, row := range rows {
		b, _ := proto.Marshal(row) // never fails for a row that was read
		if left -= len(b); left < 0 {
			break
		}
		all = append(all, b)
	}
	return all
}
