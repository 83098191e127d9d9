package format

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// ErasuresFolder has the erasures. No point refers to it, so 0.10.0 neither reads nor deletes its objects.
const ErasuresFolder = "erasures/"

const (
	erasuresVersion = 1
	// ErasuresPerObject keeps an object far below partBytesMax.
	ErasuresPerObject = 100_000
)

// twinSuffixes end the keys of the two objects with the same content. Nothing can replace a lost erasure, and each restore needs all.
var twinSuffixes = [2]string{"-a", "-b"}

// KeyHash stands for a record key, which may itself be personal data.
type KeyHash [16]byte

// HashKey salts the hash of a key with the id of its topic.
func HashKey(topic kafka.TopicID, key []byte) KeyHash {
	var buffer [128]byte
	sum := sha256.Sum256(append(append(buffer[:0], topic[:]...), key...))
	return KeyHash(sum[:])
}

// Tombstone identifies a tombstone that `topic erase` has written.
type Tombstone struct {
	Topic     kafka.TopicID
	Partition int32
	Offset    int64
	Key       KeyHash
}

// Erasure says that the values of a key below its tombstone are erased.
type Erasure struct {
	Tombstone
	// Point is the first point after the backup read the tombstone. In earlier points, the erasure also covers the topics that have the
	// same original as Topic, at all offsets. It is 0 if the tombstone came from another topic, by a restore or a mirror.
	Point int64
	// Living are those of these topics that still existed. They are separate copies, in which the key may be in use.
	Living []kafka.TopicID
}

func (c *coder) erasure(e *Erasure) {
	c.fixed(e.Topic[:])
	number(c, &e.Partition)
	number(c, &e.Offset)
	c.fixed(e.Key[:])
	number(c, &e.Point)
	list(c, &e.Living, func(id *kafka.TopicID) { c.fixed(id[:]) })
}

// EncodeErasures returns the content of an object for a point, and the keys of its twins.
func EncodeErasures(point int64, all []Erasure) (content []byte, keys [2]string) {
	c := coder{memory: partMemoryMax}
	number(&c, new(erasuresVersion))
	list(&c, &all, c.erasure)
	for i, suffix := range twinSuffixes {
		keys[i] = erasuresName(point, c.buf) + suffix
	}
	return c.buf, keys
}

func erasuresName(point int64, content []byte) string {
	return fmt.Sprintf("%s%020d-%x", ErasuresFolder, point, sha256.Sum256(content))
}

func decodeErasures(name string, content []byte) (all []Erasure, _ error) {
	if erasuresName(NumberOf(name), content) != name {
		return nil, damaged("it has a wrong checksum")
	}
	c, v := coder{buf: content, reading: true, memory: partMemoryMax}, 0
	if number(&c, &v); v > erasuresVersion {
		return nil, fmt.Errorf("it has format version %d, and this release reads version %d; use a newer release", v, erasuresVersion)
	}
	if list(&c, &all, c.erasure); c.bad || len(c.buf) > 0 {
		return nil, damaged("it is invalid")
	}
	return all, nil
}

// StoredErasures is what a pair of twins has.
type StoredErasures struct {
	Point    int64
	Erasures []Erasure // none if both twins are unavailable
	Loss     error     // of a twin, or nil
}

// ErasureObjects lists the objects with erasures, the twins side by side.
func ErasureObjects(ctx context.Context, s store.Store) ([]store.Object, error) {
	all, err := Originals(ctx, s, ErasuresFolder)
	return slices.DeleteFunc(all, func(o store.Object) bool { return NumberOf(o.Key) == 0 || nameOfTwin(o.Key) == "" }), err
}

// nameOfTwin returns what the keys of two twins share, or "" for a foreign key.
func nameOfTwin(key string) string {
	for _, suffix := range twinSuffixes {
		if name, is := strings.CutSuffix(key, suffix); is {
			return name
		}
	}
	return ""
}

// ReadErasures reads all erasures of a backup, oldest first.
func ReadErasures(ctx context.Context, s store.Store) ([]StoredErasures, error) {
	objects, err := ErasureObjects(ctx, s)
	if err != nil {
		return nil, err
	}
	var names []string
	listed := map[string]store.Ref{}
	for _, o := range objects {
		names, listed[o.Key] = append(names, nameOfTwin(o.Key)), o.Ref
	}
	return parallel.Map(ctx, slices.Compact(names), pointsAtOnce, func(ctx context.Context, name string) (StoredErasures, error) {
		stored := StoredErasures{Point: NumberOf(name)}
		for _, suffix := range twinSuffixes {
			err := about(s, name+suffix, store.ErrMissing)
			if ref, is := listed[name+suffix]; is {
				_, err = Read(ctx, s, ref, 0, partBytesMax, func(content []byte) error {
					all, err := decodeErasures(name, content)
					if err == nil {
						stored.Erasures = all
					}
					return err
				})
			}
			if Unavailable(err) {
				stored.Loss = err
			} else if err != nil {
				return stored, err
			}
		}
		return stored, nil
	})
}
