package miniofolder

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// erasureKey reads a key from its directory on all drives. It returns nil if the key has no file.
func (d *Deployment) erasureKey(bucket, name string, dir *directory) (*Key, error) {
	meta, records, err := d.readRecords(dir)
	if err != nil {
		return nil, err
	}
	k := &Key{Name: name, Loss: d.hidden(meta)}
	for _, s := range d.sets {
		ofSet, unreadable := records[s.first:s.first+s.size], s.of(meta.kinds).unreadable()
		for _, group := range groupRecords(ofSet) {
			if v := d.elect(bucket, k, group, s, unreadable); v != nil {
				k.Versions = append(k.Versions, v)
			}
		}
		if !s.of(meta.kinds).has(isFile) && unreadable > s.of(dir.kinds).unreadable() {
			// The key has only corrupt files here.
			if unreadable >= s.half() {
				k.Loss = unreadableLoss(meta, s)
			} else {
				k.Leftovers++
			}
		}
	}
	k.order()
	if len(k.Versions) > 0 {
		k.records = records
	}
	if !k.Exists() && k.Leftovers == 0 {
		return nil, nil
	}
	return k, nil
}

// readRecords returns the records of each drive. In meta, a corrupt file is unknown.
func (d *Deployment) readRecords(dir *directory) (meta node, records [][]*record, err error) {
	if meta, err = d.entry(dir, metaName); err != nil {
		return meta, nil, err
	}
	var legacy node
	records = make([][]*record, len(d.drives))
	for _, s := range d.sets {
		for i := s.first; i < s.first+s.size; i++ {
			switch {
			case meta.kinds[i] == isFile:
				read, err := readMeta(d.drives[i].FS, dir.path)
				if err == nil && slices.ContainsFunc(read, func(r *record) bool { return !r.fits(s) }) {
					err = errMalformed
				}
				if err == nil {
					records[i] = read
				} else if err := meta.fail(i, err); err != nil {
					return meta, nil, err
				}
			case meta.kinds[i] == isNothing && dir.kinds[i] == isDirectory:
				if legacy.kinds == nil {
					if legacy, err = d.entry(dir, legacyName); err != nil {
						return meta, nil, err
					}
				}
				if legacy.kinds[i] == isFile {
					records[i] = []*record{{identity: identity{kind: typeLegacy}}}
				}
			}
		}
	}
	return meta, records, nil
}

// groupRecords groups the records of a set by their identity, with at most one from each drive.
func groupRecords(drives [][]*record) (groups [][]*record) {
	index := map[identity]int{}
	for position, records := range drives {
		for _, r := range records {
			r.position = position
			if i, ok := index[r.identity]; !ok {
				index[r.identity] = len(groups)
				groups = append(groups, []*record{r})
			} else if groups[i][len(groups[i])-1].position != position {
				groups[i] = append(groups[i], r)
			}
		}
	}
	return groups
}

// elect returns the version that a group of records describes, or nil if it is deleted or a
// leftover. It adds notes and leftovers to k.
func (d *Deployment) elect(bucket string, k *Key, group []*record, s erasureSet, unreadable int) *Version {
	r, tie := majority(group)
	quorum := s.half()
	if r.hasShards() {
		quorum = int(r.data)
	}
	switch {
	case r.isDeleted():
		return nil
	case len(group)+unreadable < quorum:
		k.Leftovers++
		return nil
	case tie:
		k.note("the drives disagree about the metadata of version %s; the stricter lock was taken", r)
	case 2*len(group) == s.size && unreadable == 0:
		k.note("only half of the drives have version %s", r)
	}
	v := d.describe(bucket, k.Name, r)
	v.source = shares(slices.DeleteFunc(slices.Clone(group), func(o *record) bool { return !r.sameData(o) }))
	if len(group) < quorum {
		v.Loss = lost(LostDamaged, "version %s is readable on %d of %d drives, and needs %d", versionText(r.id), len(group), s.size, quorum)
	}
	return v
}

func (k *Key) note(format string, r *record) {
	k.Notes = append(k.Notes, fmt.Sprintf(format, versionText(r.id)))
}

// majority returns the record that most drives have. On a tie, it has the strictest lock of the
// candidates.
func majority(group []*record) (winner *record, tie bool) {
	most := 0
	for i, r := range group {
		votes := 1
		for _, o := range group[i+1:] {
			if r.equal(o) {
				votes++
			}
		}
		if votes > most {
			winner, most = r, votes
			tie = false
		} else if votes == most {
			winner, tie = winner.withStricterLock(r), true
		}
		if 2*most > len(group) {
			break
		}
	}
	return winner, tie
}

func (r *record) withStricterLock(o *record) *record {
	const mode, until, hold = "x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date", "x-amz-object-lock-legal-hold"
	merged := *r
	merged.user = map[string]string{}
	maps.Copy(merged.user, r.user)
	if strings.EqualFold(o.user[hold], "ON") {
		merged.user[hold] = o.user[hold]
	}
	if r.user[mode] == "" || strings.EqualFold(o.user[mode], "COMPLIANCE") {
		merged.user[mode] = o.user[mode]
	}
	mine, _ := time.Parse(time.RFC3339, r.user[until]) // A missing date gives the zero time.
	if other, _ := time.Parse(time.RFC3339, o.user[until]); other.After(mine) {
		merged.user[until] = o.user[until]
	}
	return &merged
}

// order sorts the versions, and keeps only the latest for each id. An id occurs twice if some
// drives have missed the overwrite of a null version, or if MinIO was moving it to another pool.
func (k *Key) order() {
	if len(k.Versions) > 1 {
		slices.SortStableFunc(k.Versions, func(a, b *Version) int { return b.Modified.Compare(a.Modified) })
		index := map[[16]byte]int{}
		var kept []*Version
		for _, v := range k.Versions {
			switch i, twice := index[v.record.id]; {
			case !twice:
				index[v.record.id] = len(kept)
				kept = append(kept, v)
			case v.record.identity != kept[i].record.identity:
				k.Leftovers++
				k.note("version %s exists twice; the later one was taken", v.record)
			case kept[i].Loss != nil:
				kept[i] = v
			}
		}
		k.Versions = kept
	}
	if len(k.Versions) > 0 && k.Versions[0].DeleteMarker { // A doubtful marker must not give a 404.
		k.Loss = cmp.Or(k.Loss, k.Versions[0].Loss)
	}
}
