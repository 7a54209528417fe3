package object

// BlobInfo is the metadata that a volume keeps for a blob.
type BlobInfo struct {
	ID     BlobID
	Length int64 // in bytes
	State  BlobState
	Epochs Epochs
}
