package origin

import (
	"context"
	"fmt"
	"math/bits"

	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// moveFit estimates the space that a whole move needs. All amounts are raw bytes.
type moveFit struct {
	shareElsewhere float64 // see FolderOptions

	freed    int64 // the files that can be removed without a copy
	reserved int64 // the sum of keyCost.reserved
	growth   int64 // by how much the other keys raise the use of the disks
	// classes groups the keys by the logarithm of their size, because small keys can make room for
	// large ones.
	classes [64]sizeClass

	linked      int64  // the files that other hard links keep
	largestIn   string // the bucket of the uncopied key that needs the most space
	largestCost int64
}

type sizeClass struct {
	growth                 int64
	largest, largestGrowth int64
}

// keyCost is the space that the copy of a key needs to begin, and the space that it keeps.
type keyCost struct{ reserved, kept int64 }

// costInStore assumes that minikv compresses as well as MinIO did, if it compresses at all.
func (f *folderBucket) costInStore(k *miniofolder.Key) keyCost {
	compression := f.s.objects.StorageOf(f.row, "").Compression
	space := &f.s.folder.space
	space.mu.Lock()
	defer space.mu.Unlock()
	kept := size{keys: 1}
	for _, v := range k.Versions {
		bytes := v.Size
		if compression == object.CompressEncrypted || (compression == object.CompressOn && v.Encryption == "") {
			bytes = min(bytes, v.StoredBytes())
		}
		kept.addVersion(v, bytes, space.codedFrom)
	}
	return keyCost{reserved: space.costOf(sizeOf(k)), kept: space.costOf(kept)}
}

// growthOf estimates by how much the move of a key raises the use of the disks.
func (f *folderBucket) growthOf(k *miniofolder.Key) int64 {
	cost := f.costInStore(k).kept
	if k.Leftovers > 0 { // Its files stay.
		return cost
	}
	return cost - k.DiskBytes()
}

// gainFrom returns the space that the store gets from the removal of MinIO's files.
func (m *moveFit) gainFrom(fileBytes int64) int64 {
	return int64(float64(fileBytes) * (1 - m.shareElsewhere))
}

func (m *moveFit) addCopied(fileBytes int64) { m.freed += m.gainFrom(fileBytes) }

func (m *moveFit) addUncopied(cost keyCost, fileBytes int64) {
	growth := cost.kept - m.gainFrom(fileBytes)
	m.reserved += cost.reserved
	m.growth += growth
	class := &m.classes[bits.Len64(uint64(max(0, cost.reserved)))]
	class.growth += growth
	if cost.reserved > class.largest {
		class.largest, class.largestGrowth = cost.reserved, growth
	}
}

// peak returns the most space that the move needs at one time. No copy begins with less than floor.
func (m *moveFit) peak(floor int64) (peak int64) {
	var ofSmaller int64
	for _, class := range m.classes {
		if class.largest == 0 {
			continue
		}
		// The key waits until the smaller ones have made room, but may also come after all others.
		before := max(min(ofSmaller, 0), m.growth-class.largestGrowth)
		peak = max(peak, before+max(class.largest, floor))
		ofSmaller += class.growth
	}
	return peak
}

// missingForMove returns how much more space a move needs to finish, with the margins of copyKeys.
func (s *space) missingForMove(ctx context.Context, m *moveFit) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.measure(ctx); err != nil {
		return 0, err
	}
	usable, spare := s.usable+m.freed, s.spare+m.freed
	if m.reserved <= usable/100 {
		return 0, nil
	}
	logs := min(max(m.growth, 0), s.volumes*logBytes)
	withMoveMargin := max(2*m.growth, withWaste(m.peak(s.capacity/100))+logs) - usable
	withTenthMargin := withWaste(m.peak(0)) + logs - spare
	missing := max(0, min(withMoveMargin, withTenthMargin))
	return uint64(missing + missing/5), nil // The margins take their share of a larger disk.
}

// describeLack gives the remedies. Deleting a version through the store is none, because that
// copies its key first. It names no key, because a reader of the status may not list the bucket.
func (m *moveFit) describeLack(missing uint64) string {
	text := fmt.Sprintf("The objects do not fit even after MinIO's files are freed: they need about %s more disk space. "+
		"The largest key is in the bucket %s, and its versions need %s at once. ", ops.BytesText(missing), m.largestIn,
		ops.BytesText(uint64(m.largestCost)))
	if m.linked > 0 {
		text += fmt.Sprintf("Other hard links keep %s of the files until you remove those links. ", ops.BytesText(uint64(m.linked)))
	}
	return text + "Enlarge the volume; or go back to MinIO, delete objects or versions there, return, and run minikv origin update"
}

// logBytes allows for the logs and open segments that a new store has yet to create on each disk.
const logBytes = 16 << 20

// withWaste adds the unused ends of segments, which costOf leaves out.
func withWaste(bytes int64) int64 { return bytes + bytes/8 }
