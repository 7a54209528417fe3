// Package tablemeta reads, creates and changes the metadata files of Apache Iceberg tables (formats
// 1 to 3) and views (format 1), as Iceberg's REST catalog specification asks of a server.
//
// [Parse] reads a file, [Create] makes the first one, and [Commit.Apply] makes the next one. Each
// returns a [Metadata], which never changes. The package does no I/O, and has no clock.
//
// All input is untrusted. Values stay JSON text unless an update needs their content, so unknown
// fields and 64-bit ids are kept exactly, and an old snapshot costs only one scan and one copy.
//
// A file and its successor together take less than 3 bytes for each byte of usual input, and less
// than 6 if it has the smallest possible elements. While Apply runs, that can be up to 16.
//
// An error is a [*ConflictError] if the commit was made for another state of the table, and an
// [*InvalidError] otherwise.
package tablemeta

// These limits keep the time and the memory of a call proportional to the size of its input.
const (
	fieldsMax     = 128     // in an object with fixed field names; Iceberg defines at most 25
	depthMax      = 128     // nested arrays and objects in a request; a struct type takes three
	elementsMax   = 100_000 // in an array or in refs; that many snapshots take about 50 MB
	propertiesMax = 10_000  // a property in a map takes many times the size of its JSON
	updatesMax    = 10_000  // in a commit, because each can add an element that later ones scan
	// scansMax limits the elements that a commit can visit, because most updates scan a list.
	scansMax = 1000 * elementsMax
)
