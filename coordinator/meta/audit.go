package meta

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"minikv/internal/crc32c"
	"minikv/internal/digest"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// audit looks whether what objects and parts point to is alive, all in one state. A page may be
// empty and not the last.
func (v *view) audit(q *metapb.AuditQuery) (*metapb.AuditAnswer, error) {
	a := auditor{v: v, sums: q.Sums, left: int(limited(q.Limit, queueLimitDefault, listLimitMax)), r: new(metapb.AuditAnswer)}
	if len(q.LostRuns) > 0 {
		a.lost = map[string]bool{}
		for _, base := range q.LostRuns {
			a.lost[string(base)] = true
		}
	}
	tables := []byte{tablePast, tableObjects, tableParts, tableVersions}
	if a.lost != nil {
		tables = []byte{tablePast, tableObjects, tableUploads, tableVersions}
	}
	for _, table := range tables {
		lower := []byte{table}
		if len(q.After) > 0 {
			if q.After[0] > table {
				continue
			}
			if q.After[0] == table {
				lower = append(bytes.Clone(q.After), 0)
			}
		}
		err := scan(v.s, lower, []byte{table + 1}, a.row)
		if err != nil || len(a.r.Next) > 0 {
			return a.r, err
		}
	}
	return a.r, nil
}

type auditor struct {
	v       *view
	sums    bool
	lost    map[string]bool   // bases of runs whose objects are to be named
	buckets map[string]string // names by id, read when the first lost object is found
	left    int
	r       *metapb.AuditAnswer
}

func (a *auditor) row(key, value []byte) (more bool, err error) {
	switch key[0] {
	case tableParts:
		err = a.part(key, value)
	case tableUploads:
		u := new(metapb.UploadRow)
		if err = decodeRow(value, u); err == nil {
			err = a.nameIfLost(key, &metapb.ObjectRow{BodyId: u.Id})
		}
	default:
		err = a.object(key, value)
	}
	if a.left--; a.left <= 0 {
		a.r.Next = bytes.Clone(key)
	}
	return a.left > 0, err
}

func (a *auditor) object(key, value []byte) error {
	past := &metapb.PastRow{Was: new(metapb.ObjectRow)}
	var err error
	if key[0] == tablePast {
		err = decodeRow(value, past)
	} else {
		a.r.Objects++
		err = decodeRow(value, past.Was)
	}
	if err != nil {
		return err
	}
	o := past.Was
	if a.lost != nil {
		return a.nameIfLost(key, o)
	}
	switch run := object.RunOf(o); {
	case run != nil:
		if alive, err := a.run(run.Base); err != nil || !alive {
			a.dangling(alive, key, "run %x", run.Base)
			return err
		}
		// Volumes can't sum what was encrypted, compressed or coded.
		if c := o.Checksum; a.sums && o.Run != nil && o.Run.Frames == nil && !Coded(o.Run) &&
			digest.Algorithm(c.GetAlgorithm()).IsCRC() && digest.Type(c.GetType()) == digest.FullObject {
			a.r.Sums = append(a.r.Sums, &metapb.WholeSum{Row: a.name(key), Run: o.Run, Checksum: c})
		}
	case o.Inline:
		return a.inline(key, o)
	case len(o.BodyId) > 0:
		body := new(metapb.BodyRow)
		found, err := load(a.v.s, bodyKey(o.BodyId), body)
		a.dangling(err != nil || (found && body.References > 0), key, "body %x", o.BodyId)
		return err
	}
	return nil
}

// nameIfLost names an object that uses one of the lost runs. Its parts count as rows of the page.
func (a *auditor) nameIfLost(key []byte, o *metapb.ObjectRow) error {
	lost := false
	parts, err := a.v.runsOf(o, func(base []byte) bool {
		lost = a.lost[string(base)]
		return !lost
	})
	a.left -= parts
	if lost && err == nil {
		var name string
		name, err = a.nameWithBucket(key)
		if key[0] == tableVersions { // the user must be able to delete this version and keep the others
			name += ", version id " + object.VersionText(o.Version, o.NullVersion)
		}
		a.r.Lost = append(a.r.Lost, name)
	}
	return err
}

// runsOf calls visit with the base of each run that an object uses, until it returns false. It
// returns how many parts it has read.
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

// nameWithBucket is name with the bucket's name in place of its id, if the bucket exists.
func (a *auditor) nameWithBucket(key []byte) (string, error) {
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
	}
	name := a.name(key)
	i := strings.LastIndexByte(name, ' ') + 1
	return name[:i] + cmp.Or(a.buckets[name[i:]], name[i:]), nil
}

// inline checks bytes that are in the metadata.
func (a *auditor) inline(key []byte, o *metapb.ObjectRow) error {
	row, err := a.v.inline(inlineOf(o))
	switch bytes := object.InlineBytes(row); {
	case err != nil:
		return err
	case len(bytes) == 0:
		a.finding(key, "its bytes in the metadata are not there")
	case uint64(len(bytes)) != object.InlineLen(row, o.Size) || crc32c.Checksum(bytes) != row.Crc:
		a.finding(key, "its bytes in the metadata are damaged")
	case o.Staged && key[0] != tablePast:
		_, found, err := a.v.s.Get(nil, stagedKey(inlineOf(o)))
		if err == nil && !found {
			a.finding(key, "it is staged, but not queued for its move to volumes")
		}
		return err
	}
	return nil
}

func (a *auditor) part(key, value []byte) error {
	a.r.Parts++
	p := new(metapb.PartRow)
	if err := decodeRow(value, p); err != nil {
		return err
	}
	for _, s := range p.Slices {
		base := object.RunOfSlice(s).GetBase()
		alive, err := a.run(base)
		a.dangling(alive || err != nil, key, "run %x", base)
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *auditor) run(base []byte) (alive bool, err error) {
	row := new(metapb.RunRow)
	found, err := load(a.v.s, runKey(base), row)
	return found && row.References > 0, err
}

func (a *auditor) dangling(alive bool, key []byte, what string, id []byte) {
	if !alive {
		a.finding(key, fmt.Sprintf(what+" is not alive", id))
	}
}

func (a *auditor) finding(key []byte, what string) {
	a.r.Dangling = append(a.r.Dangling, &metapb.Dangling{Row: a.name(key), What: what})
}

// name is a row's key for people.
func (a *auditor) name(key []byte) string {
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
