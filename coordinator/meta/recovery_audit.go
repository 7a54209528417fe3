package meta

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"minikv/internal/digest"
	"minikv/internal/digest/crc32c"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// audit checks, for a page of object and part rows, that the runs, bodies and inline bytes that
// they reference exist. With q.LostRuns, it instead lists the objects that use one of those runs. A
// page may have no findings and still not be the last.
func (v *view) audit(q *metapb.AuditQuery) (*metapb.AuditAnswer, error) {
	a := auditor{v: v, sums: q.Sums, rowsLeft: int(clampLimit(q.Limit, queueLimitDefault, listLimitMax)), answer: new(metapb.AuditAnswer)}
	if len(q.LostRuns) > 0 {
		lost := map[string]bool{}
		for _, base := range q.LostRuns {
			lost[string(base)] = true
		}
		a.lost = func(base []byte) bool { return lost[string(base)] }
	}
	return a.answer, a.page(q.After)
}

// page checks the rows that follow the key after, until rowsLeft is used up.
func (a *auditor) page(after []byte) error {
	tables := []byte{tablePast, tableObjects, tableParts, tableVersions}
	if a.lost != nil {
		tables = []byte{tablePast, tableObjects, tableUploads, tableVersions}
	}
	for _, table := range tables {
		lower := []byte{table}
		if len(after) > 0 {
			if after[0] > table {
				continue
			}
			if after[0] == table {
				lower = append(bytes.Clone(after), 0)
			}
		}
		err := scan(a.v.s, lower, []byte{table + 1}, a.checkRow)
		if err != nil || len(a.answer.Next) > 0 {
			return err
		}
	}
	return nil
}

// auditor holds the state of one page of an AuditQuery.
type auditor struct {
	v    *view
	sums bool // also report the checksums of whole runs
	// lost, if not nil, selects the runs whose objects are listed.
	lost func(base []byte) bool
	// buckets maps bucket IDs, in hex, to names. It is loaded when the first lost object is found.
	buckets  map[string]string
	rowsLeft int
	answer   *metapb.AuditAnswer
}

func (a *auditor) checkRow(key, value []byte) (more bool, err error) {
	switch key[0] {
	case tableParts:
		err = a.checkPart(key, value)
	case tableUploads:
		err = a.checkUpload(key, value)
	default:
		err = a.checkObject(key, value)
	}
	if a.rowsLeft--; a.rowsLeft <= 0 {
		a.answer.Next = bytes.Clone(key)
	}
	return a.rowsLeft > 0, err
}

func (a *auditor) checkUpload(key, value []byte) error {
	u := new(metapb.UploadRow)
	if err := decodeRow(value, u); err != nil {
		return err
	}
	return a.reportIfLost(key, &metapb.ObjectRow{BodyId: u.Id})
}

// checkObject reports an object, version or history row whose data is no longer alive. If a.lost is
// set, it only reports whether the row has lost data.
func (a *auditor) checkObject(key, value []byte) error {
	past := &metapb.PastRow{Was: new(metapb.ObjectRow)}
	var err error
	if key[0] == tablePast {
		err = decodeRow(value, past)
	} else {
		a.answer.Objects++
		err = decodeRow(value, past.Was)
	}
	if err != nil {
		return err
	}
	o := past.Was
	if a.lost != nil {
		return a.reportIfLost(key, o)
	}
	switch run := object.RunOf(o); {
	case run != nil:
		if alive, err := a.runAlive(run.Base); err != nil || !alive {
			a.reportIfDead(alive, key, "run %x", run.Base)
			return err
		}
		// Volumes cannot compute the checksum of an object that is encrypted, compressed or
		// erasure-coded.
		storedAsIs := o.Run != nil && o.Run.Frames == nil && !Coded(o.Run)
		c := o.Checksum
		hasWholeCRC := digest.Algorithm(c.GetAlgorithm()).IsCRC() && digest.Type(c.GetType()) == digest.FullObject
		if a.sums && storedAsIs && hasWholeCRC {
			a.answer.Sums = append(a.answer.Sums, &metapb.WholeSum{Row: a.describeKey(key), Run: o.Run, Checksum: c})
		}
	case o.Inline:
		return a.checkInline(key, o)
	case len(o.BodyId) > 0:
		body := new(metapb.BodyRow)
		found, err := load(a.v.s, bodyKey(o.BodyId), body)
		a.reportIfDead(err != nil || (found && body.References > 0), key, "body %x", o.BodyId)
		return err
	}
	return nil
}

// reportIfLost adds an object to the answer if it uses one of the lost runs. Its parts count toward
// the row limit of the page.
func (a *auditor) reportIfLost(key []byte, o *metapb.ObjectRow) error {
	lost := false
	parts, err := a.v.runsOf(o, func(base []byte) bool {
		lost = a.lost(base)
		return !lost
	})
	a.rowsLeft -= parts
	if lost && err == nil {
		var name string
		name, err = a.describeKeyWithBucket(key)
		// The user needs the version ID to delete this version and keep the others.
		if key[0] == tableVersions {
			name += ", version id " + object.VersionID(o)
		}
		a.answer.Lost = append(a.answer.Lost, name)
	}
	return err
}

// runsOf calls visit with the base of each run that an object uses, until visit returns false. It
// returns the number of part rows that it read.
func (v *view) runsOf(o *metapb.ObjectRow, visit func(base []byte) bool) (parts int, err error) {
	if len(o.BodyId) == 0 {
		visit(object.RunOf(o).GetBase())
		return 0, nil
	}
	err = scanTable(v.s, tableKey(tableParts, o.BodyId), func(_, value []byte) (bool, error) {
		parts++
		p := new(metapb.PartRow)
		err := decodeRow(value, p)
		return !slices.ContainsFunc(p.Slices, func(s *metapb.Slice) bool { return !visit(object.RunOfSlice(s).GetBase()) }), err
	})
	return parts, err
}

// describeKeyWithBucket is like describeKey, but shows the bucket's name instead of its ID if the
// bucket exists, or if soft delete still keeps it.
func (a *auditor) describeKeyWithBucket(key []byte) (string, error) {
	if a.buckets == nil {
		a.buckets = map[string]string{}
		err := scanTable(a.v.s, []byte{tableBuckets}, func(_, value []byte) (bool, error) {
			b := new(metapb.BucketRow)
			err := decodeRow(value, b)
			a.buckets[fmt.Sprintf("%x", b.Id)] = b.Name
			return true, err
		})
		if err != nil {
			return "", err
		}
		err = scanTable(a.v.s, []byte{tableHistories}, func(_, value []byte) (bool, error) {
			h := new(metapb.HistoryRow)
			err := decodeRow(value, h)
			if b := h.Deleted; b != nil {
				a.buckets[fmt.Sprintf("%x", b.Id)] = b.Name
			}
			return true, err
		})
		if err != nil {
			return "", err
		}
	}
	name := a.describeKey(key)
	i := strings.LastIndexByte(name, ' ') + 1
	return name[:i] + cmp.Or(a.buckets[name[i:]], name[i:]), nil
}

// checkInline checks that the inline bytes of an object exist and are intact, and that a staged
// object is in the mover's queue.
func (a *auditor) checkInline(key []byte, o *metapb.ObjectRow) error {
	row, err := a.v.inline(inlineOf(o))
	switch bytes := object.InlineBytes(row); {
	case err != nil:
		return err
	case len(bytes) == 0:
		a.report(key, "its bytes in the metadata are not there")
	case uint64(len(bytes)) != object.InlineLen(row, o.Size) || crc32c.Checksum(bytes) != row.Crc:
		a.report(key, "its bytes in the metadata are damaged")
	case o.Staged && key[0] != tablePast:
		_, found, err := a.v.s.Get(nil, stagedKey(inlineOf(o)))
		if err == nil && !found {
			a.report(key, "it is staged, but not queued for its move to volumes")
		}
		return err
	}
	return nil
}

func (a *auditor) checkPart(key, value []byte) error {
	a.answer.Parts++
	p := new(metapb.PartRow)
	if err := decodeRow(value, p); err != nil {
		return err
	}
	for _, s := range p.Slices {
		base := object.RunOfSlice(s).GetBase()
		alive, err := a.runAlive(base)
		a.reportIfDead(alive || err != nil, key, "run %x", base)
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *auditor) runAlive(base []byte) (alive bool, err error) {
	row := new(metapb.RunRow)
	found, err := load(a.v.s, runKey(base), row)
	return found && row.References > 0, err
}

func (a *auditor) reportIfDead(alive bool, key []byte, what string, id []byte) {
	if !alive {
		a.report(key, fmt.Sprintf(what+" is not alive", id))
	}
}

func (a *auditor) report(key []byte, what string) {
	a.answer.Dangling = append(a.answer.Dangling, &metapb.Dangling{Row: a.describeKey(key), What: what})
}

// describeKey returns a human-readable description of the row with the given key.
func (a *auditor) describeKey(key []byte) string {
	switch {
	case key[0] == tableParts:
		return fmt.Sprintf("part %x", key[1:])
	case key[0] == tableObjects && len(key) > 1+bucketIDLen:
		return fmt.Sprintf("object %q of bucket %x", key[1+bucketIDLen:], key[1:1+bucketIDLen])
	case len(key) > 1+bucketIDLen:
		if name, _, err := cutEscaped(key[1+bucketIDLen:]); err == nil {
			what := "version"
			switch key[0] {
			case tablePast:
				what = "soft-deleted version"
			case tableUploads:
				what = "open upload"
			}
			return fmt.Sprintf("%s of %q of bucket %x", what, name, key[1:1+bucketIDLen])
		}
	}
	return fmt.Sprintf("row %x", key)
}
