package tablemeta

import "math"

const (
	mainBranch = "main"
	noSnapshot = -1
)

func (b *builder) addSnapshot(v value) {
	snapshot := v.object()
	id := snapshot.get("snapshot-id").long()
	if id == noSnapshot || b.has(snapshots, id) {
		b.invalidf("the snapshot-id %d is reserved or already in use", id)
	}
	b.checkSnapshot(snapshot)
	b.takeSequenceNumber(snapshot)
	if b.format() >= 3 {
		b.takeRowIDs(snapshot)
	}
	b.insert(snapshots, snapshot, id)
}

// checkSnapshot checks the fields without which clients could not load the table.
func (b *builder) checkSnapshot(snapshot *object) {
	snapshot.get("timestamp-ms").count()
	snapshot.get("parent-snapshot-id").or("0").long()
	snapshot.get("schema-id").or("0").int()
	snapshot.get("first-row-id").or("0").count()
	snapshot.get("added-rows").or("0").count()
	snapshot.get("key-id").or(`""`).string()
	snapshot.get("manifest-list").nonEmpty()
	summary := snapshot.get("summary")
	if b.format() == 1 && !summary.present() {
		return
	}
	summary.stringMap()
	summary.peek("operation").oneOf("append", "replace", "overwrite", "delete")
}

// takeSequenceNumber advances last-sequence-number. A commit to another branch can have used the
// number although all requirements hold, so that is a conflict. A snapshot without a parent
// inherits no files whose order could matter.
func (b *builder) takeSequenceNumber(snapshot *object) {
	if b.format() == 1 {
		if number := snapshot.take("sequence-number").or("0"); number.long() != 0 {
			number.mustBe("0 in format version 1")
		}
		return
	}
	number := snapshot.get("sequence-number").or("0").count()
	last := b.get("last-sequence-number").long()
	if number <= last && snapshot.get("parent-snapshot-id").present() {
		b.conflictf("the snapshot has the sequence number %d, but the table has reached %d", number, last)
	}
	snapshot.setNumber("sequence-number", number)
	b.raise("last-sequence-number", number)
}

// takeRowIDs advances next-row-id beyond the rows of a snapshot.
func (b *builder) takeRowIDs(snapshot *object) {
	first := snapshot.get("first-row-id").count()
	rows := snapshot.get("added-rows").count()
	if rows > math.MaxInt64-first {
		b.invalidf("first-row-id %d plus added-rows %d exceeds 64 bits", first, rows)
	}
	if next := b.get("next-row-id").long(); first < next {
		b.conflictf("the snapshot has the first-row-id %d, but the table has reached %d", first, next)
	}
	b.setNumber("next-row-id", first+rows)
}

func (b *builder) removeSnapshots(update *object) {
	for id := range update.get("snapshot-ids").elements() {
		b.removeLater(snapshots, id.long())
	}
}

// setRef stores the update itself as the ref, without its action and name.
func (b *builder) setRef(ref *object) {
	ref.take("action")
	name := ref.take("ref-name").nonEmpty()
	id := ref.get("snapshot-id").long()
	b.find(snapshots, id)
	isTag := ref.get("type").oneOf("branch", "tag") == "tag"
	if isTag && name == mainBranch {
		b.invalidf("the ref main must be a branch")
	}
	ref.get("min-snapshots-to-keep").or("1").int()
	for _, setting := range []string{"max-ref-age-ms", "max-snapshot-age-ms", "min-snapshots-to-keep"} {
		switch v := ref.get(setting); {
		case !v.present():
			ref.take(setting)
		case v.long() <= 0:
			v.mustBe("positive")
		case isTag && setting != "max-ref-age-ms":
			b.invalidf("the tag %.80q cannot have %s, which is for branches", name, setting)
		}
	}
	b.refs[name] = item{id, b.value(name, ref.encode()).withoutNulls()}
}

func (b *builder) removeRef(update *object) { delete(b.refs, update.get("ref-name").string()) }

// finishSnapshots removes snapshots, and makes current-snapshot-id follow the main branch. A commit
// logs only its last snapshot, because no reader can have seen the others as current.
func (b *builder) finishSnapshots() {
	for l, ids := range b.removed {
		b.remove(l, ids)
	}
	b.cleanUpAfter(b.removed[snapshots])
	previous := b.get("current-snapshot-id").or("-1").long()
	main, hasMain := b.refs[mainBranch]
	switch {
	case hasMain && main.id != previous:
		b.setNumber("current-snapshot-id", main.id)
		b.raise("last-updated-ms", b.logChange(snapshotLog, snapshots, main.id))
	case !hasMain && b.format() < 3:
		b.setNumber("current-snapshot-id", noSnapshot) // older readers require the field
	case !hasMain:
		b.take("current-snapshot-id")
	}
}

// cleanUpAfter removes what refers to removed snapshots, but refuses to remove a ref. No
// requirement can exclude a tag that was created meanwhile, and the client would go on to delete
// the tag's files.
func (b *builder) cleanUpAfter(removed map[int64]bool) {
	if len(removed) == 0 {
		return
	}
	b.remove(statistics, removed)
	b.remove(partitionStatistics, removed)
	b.trimLog(snapshotLog, snapshots)
	if name, found := b.danglingRef(); found {
		b.conflictf("the snapshot %d cannot be removed, because the ref %.80q has it", b.refs[name].id, name)
	}
}

func (b *builder) setStatistics(update *object) {
	file := update.get("statistics").object()
	if id := update.get("snapshot-id"); id.present() && id.long() != file.get("snapshot-id").long() {
		id.mustBe("the snapshot-id of the statistics")
	}
	file.get("file-footer-size-in-bytes").count()
	for v := range file.get("blob-metadata").elements() {
		blob := v.object()
		blob.get("type").string()
		blob.get("snapshot-id").long()
		blob.get("sequence-number").long()
		blob.get("fields").ids()
		blob.get("properties").or("{}").stringMap()
	}
	b.putStatistics(statistics, file)
}

func (b *builder) setPartitionStatistics(update *object) {
	b.putStatistics(partitionStatistics, update.get("partition-statistics").object())
}

// putStatistics adds or replaces the statistics file of a snapshot.
func (b *builder) putStatistics(l list, file *object) {
	file.get("statistics-path").nonEmpty()
	file.get("file-size-in-bytes").count()
	b.store(l, file)
}
