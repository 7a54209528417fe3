package meta

import (
	"bytes"
	"strconv"

	"minikv/proto/metapb"
)

// tableSchema describes one of the tables that keys.go lists, so that a Printer can decode it.
type tableSchema struct {
	prefix []byte
	name   string
	value  func(Printer, []byte) printed
	key    keyLayout
}

var tableSchemas = []tableSchema{
	{[]byte{tableBuckets}, "buckets", messageValue[*metapb.BucketRow], keyLayout{{"name", textColumn}}},
	{[]byte{tableObjects}, "objects", messageValue[*metapb.ObjectRow], keyLayout{bucketColumn, {"key", textColumn}}},
	{
		[]byte{tableVersions}, "versions", messageValue[*metapb.ObjectRow],
		keyLayout{bucketColumn, {"key", escapedColumn}, {"version", invertedColumn}},
	},
	{[]byte{tableStacks}, "stacks", messageValue[*metapb.StackRow], keyLayout{bucketColumn, {"key", textColumn}}},
	{
		[]byte{tableUploads}, "uploads", messageValue[*metapb.UploadRow],
		keyLayout{bucketColumn, {"key", escapedColumn}, {"upload", idColumn}},
	},
	{[]byte{tableConfig}, "config", messageValue[*metapb.ConfigRow], keyLayout{bucketColumn, {"name", textColumn}}},
	{[]byte{tableGone}, "gone", hexValue, keyLayout{bucketColumn, {"key", textColumn}}},
	{[]byte{tableUUIDs}, "uuids", hexValue, keyLayout{bucketColumn, {"uuid", idColumn}, {"key", textColumn}}},
	{[]byte{tableImports}, "imports", messageValue[*metapb.ImportRow], keyLayout{bucketColumn, {"key", textColumn}}},

	{[]byte{tableIdentities}, "identities", messageValue[*metapb.IdentityRow], keyLayout{{"id", textColumn}}},
	{
		[]byte{tableIdentityNames}, "identity-names", textValue,
		keyLayout{{"account", escapedColumn}, {"kind", uint8Column}, {"name", textColumn}},
	},
	{[]byte{tableMembers}, "members", hexValue, keyLayout{{"of", escapedColumn}, {"member", textColumn}}},
	{[]byte{tableAccessKeys}, "access-keys", messageValue[*metapb.AccessKeyRow], keyLayout{{"access_key", textColumn}}},
	{[]byte{tableKeyUses}, "key-uses", messageValue[*metapb.KeyUseRow], keyLayout{{"access_key", textColumn}}},
	{[]byte{tableChanged}, "changed", messageValue[*metapb.ChangedRow], keyLayout{{"id", textColumn}}},
	{[]byte{tableRing}, "ring", messageValue[*metapb.RingRow], keyLayout{{"number", uint32Column}}},
	{[]byte{tableDataKeys}, "data-keys", messageValue[*metapb.DataKeyRow], keyLayout{{"id", idColumn}}},
	{[]byte{tableNewestKeys}, "newest-keys", hexValue, keyLayout{{"master", textColumn}}},

	{[]byte{tableUsage, 'b'}, "bucket-usage", messageValue[*metapb.UsageRow], keyLayout{bucketColumn}},
	{[]byte{tableUsage, 'a'}, "account-usage", messageValue[*metapb.UsageRow], keyLayout{{"account", textColumn}}},
	{[]byte{tableUsage, 'h'}, "history-usage", messageValue[*metapb.UsageRow], keyLayout{bucketColumn}},
	{
		[]byte{tableImposedQuotas}, "imposed-quotas", messageValue[*metapb.UsageRow],
		keyLayout{{"account", escapedColumn}, {"name", textColumn}},
	},

	{[]byte{tableBodies}, "bodies", messageValue[*metapb.BodyRow], keyLayout{{"body", idColumn}}},
	{[]byte{tableParts}, "parts", messageValue[*metapb.PartRow], keyLayout{{"body", idColumn}, {"part", uint32Column}}},
	{[]byte{tableRuns}, "runs", messageValue[*metapb.RunRow], keyLayout{{"base", idColumn}}},
	{[]byte{tableSuccessors}, "successors", hexValue, keyLayout{{"base", idColumn}}},
	{[]byte{tableInline}, "inline", messageValue[*metapb.InlineRow], keyLayout{{"version", stampColumn}}},
	{[]byte{tableStaged}, "staged", messageValue[*metapb.StagedRow], keyLayout{{"version", stampColumn}}},
	{[]byte{tableMoved}, "moved", messageValue[*metapb.MovedRow], keyLayout{{"last", stampColumn}, {"first", stampColumn}}},
	{[]byte{tableQueue}, "queue", messageValue[*metapb.QueueRow], keyLayout{{"index", uint64Column}, {"number", uint32Column}}},
	{[]byte{tableMissing}, "missing", messageValue[*metapb.MissingRow], keyLayout{{"blob", idColumn}, {"volume", uint32Column}}},
	{
		[]byte{tableMissingCounts}, "missing-counts", messageValue[*metapb.MissingCountRow],
		keyLayout{{"pool", uint32Column}, {"shard", uint32Column}, {"volume", uint32Column}},
	},
	{[]byte{tableCompleted}, "completed", messageValue[*metapb.CompletedRow], keyLayout{{"id", idColumn}}},
	{[]byte{tableExpiry}, "completed-order", hexValue, keyLayout{{"completed_ms", uint64Column}, {"id", idColumn}}},

	{[]byte{tableDue}, "due", messageValue[*metapb.DueRow], keyLayout{{"due_ms", uint64Column}, {"id", hexColumn}}},
	{[]byte{tableWalk}, "walk", messageValue[*metapb.WalkRow], nil},
	{[]byte{tableConversion}, "conversion", messageValue[*metapb.ConversionRow], nil},
	{[]byte{tableWorkers}, "workers", messageValue[*metapb.WorkerRow], keyLayout{bucketColumn, {"name", textColumn}}},

	{
		[]byte{tablePast}, "past", messageValue[*metapb.PastRow],
		keyLayout{bucketColumn, {"key", escapedColumn}, {"kind", uint8Column}, {"stamp", stampColumn}},
	},
	{
		[]byte{tablePastSettings}, "past-settings", messageValue[*metapb.PastSettingRow],
		keyLayout{bucketColumn, {"name", escapedColumn}, {"stamp", stampColumn}},
	},
	{
		[]byte{tablePastOrder}, "past-order", hexValue,
		keyLayout{bucketColumn, {"stamp", stampColumn}, {"kind", uint8Column}, {"key", textColumn}},
	},
	{[]byte{tableHistories}, "histories", messageValue[*metapb.HistoryRow], keyLayout{bucketColumn}},
	{[]byte{tableSnapshots}, "snapshots", messageValue[*metapb.SnapshotRow], keyLayout{bucketColumn, {"name", textColumn}}},
	{[]byte{tableDeleted}, "deleted-buckets", hexValue, keyLayout{{"name", escapedColumn}, bucketColumn}},
	{[]byte{tableShared}, "shared", messageValue[*metapb.SharedRow], keyLayout{{"version", stampColumn}}},
	{[]byte{tableUncounted}, "uncounted", hexValue, keyLayout{{"body", idColumn}}},
	{[]byte{tableTimes}, "times", hexValue, keyLayout{{"second", uint64Column}}},
	{[]byte{tableRestores}, "restores", messageValue[*metapb.RestoreRow], keyLayout{{"stamp", stampColumn}}},

	{[]byte{tableFeeds}, "feeds", messageValue[*metapb.FeedRow], keyLayout{bucketColumn}},
	{[]byte{tableChanges}, "changes", messageValue[*metapb.ChangeRow], keyLayout{bucketColumn, {"number", uint64Column}}},
	{
		[]byte{tableParked}, "parked", messageValue[*metapb.ParkedRow],
		keyLayout{bucketColumn, {"worker", escapedColumn}, {"change", textColumn}},
	},
	{[]byte{tableLanes}, "lanes", messageValue[*metapb.LaneRow], keyLayout{bucketColumn, {"lane", uint8Column}}},

	{[]byte{tableCluster}, "cluster", messageValue[*metapb.ClusterRow], nil},
	{[]byte{tableStoreConfig}, "store-config", messageValue[*metapb.ConfigRow], keyLayout{{"name", textColumn}}},
	{[]byte{tableInventory}, "inventory", hexValue, keyLayout{{"name", textColumn}}},
	{[]byte{tablePools}, "pools", messageValue[*metapb.PoolRow], keyLayout{{"pool", uint32Column}}},
	{[]byte{tableVolumes}, "volumes", messageValue[*metapb.VolumeRow], keyLayout{{"volume", uint32Column}}},
	{[]byte{tableShards}, "shards", messageValue[*metapb.ShardRow], keyLayout{{"pool", uint32Column}, {"shard", uint32Column}}},
	{[]byte{tableRebalance}, "rebalance", messageValue[*metapb.RebalanceRow], nil},
	{[]byte{tableSessions}, "sessions", messageValue[*metapb.SessionRow], keyLayout{{"session", idColumn}}},
	{[]byte{tableResults}, "results", messageValue[*metapb.Result], keyLayout{{"session", idColumn}, {"sequence", uint64Column}}},
	{[]byte{tableStats}, "stats", messageValue[*metapb.StatsAnswer], nil},
	{[]byte{tableTimelines}, "timelines", messageValue[*metapb.TimelineRow], keyLayout{{"id", uint64Column}}},
}

// unknownTable stands for the tables of later releases.
var unknownTable = tableSchema{name: "unknown", value: Printer.opaque, key: keyLayout{{"key", hexColumn}}}

func schemaOfKey(key []byte) tableSchema {
	for _, t := range tableSchemas {
		if bytes.HasPrefix(key, t.prefix) {
			return t
		}
	}
	return unknownTable
}

// TablePrefixes maps the name of each table to the prefix of its rows' keys.
func TablePrefixes() map[string][]byte {
	prefixes := map[string][]byte{}
	for _, t := range tableSchemas {
		prefixes[t.name] = bytes.Clone(t.prefix)
	}
	return prefixes
}

// keyLayout lists the fields of a row's key that follow the table's prefix.
type keyLayout []keyColumn

type keyColumn struct {
	name string
	cut  columnDecoder
}

// columnDecoder formats the field at the start of b, and returns the bytes that follow it.
type columnDecoder func(b []byte) (value printed, rest []byte, ok bool)

// format returns the fields of a key. Bytes that do not fit the layout are appended in hex.
func (l keyLayout) format(key []byte) printed {
	var fields []printedField
	for _, column := range l {
		value, rest, ok := column.cut(key)
		if !ok {
			break
		}
		fields = append(fields, printedField{column.name, value})
		key = rest
	}
	if len(key) > 0 {
		fields = append(fields, printedField{"rest", formatHex(key)})
	}
	return formatFields(fields)
}

var (
	bucketColumn = keyColumn{"bucket", fixedColumn(bucketIDLen, formatHex)}

	idColumn       = fixedColumn(idLen, formatHex)
	stampColumn    = fixedColumn(versionLen, formatHex)
	invertedColumn = fixedColumn(versionLen, formatInverted)
	uint8Column    = fixedColumn(1, formatBigEndian)
	uint32Column   = fixedColumn(4, formatBigEndian)
	uint64Column   = fixedColumn(8, formatBigEndian)
)

func fixedColumn(length int, format func([]byte) printed) columnDecoder {
	return func(b []byte) (printed, []byte, bool) {
		if len(b) < length {
			return printed{}, nil, false
		}
		return format(b[:length]), b[length:], true
	}
}

func textColumn(b []byte) (printed, []byte, bool) { return formatText(string(b)), nil, true }
func hexColumn(b []byte) (printed, []byte, bool)  { return formatHex(b), nil, true }

func escapedColumn(b []byte) (printed, []byte, bool) {
	text, rest, err := cutEscaped(b)
	return formatText(text), rest, err == nil
}

func formatBigEndian(b []byte) printed {
	var n uint64
	for _, c := range b {
		n = n<<8 | uint64(c)
	}
	return printed{strconv.FormatUint(n, 10), n}
}

func formatInverted(b []byte) printed {
	plain := make([]byte, len(b))
	for i, c := range b {
		plain[i] = ^c
	}
	return formatHex(plain)
}
