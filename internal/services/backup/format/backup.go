// Package format encodes, finds and reads the objects of a backup.
//
//	backup.json               the format's version, the backup's id, the source's cluster id
//	packs/NUMBER-RANDOM-RUN   record batches
//	settings/NUMBER-SHA256    topics, ACLs, quotas and users
//	points/NUMBER             lists the packs with its number; written after them
//	kept/NUMBER-EXACT         the points before NUMBER have expired, except the point EXACT and those that it lists
//	erasures/NUMBER-SHA256-X  the keys that `topic erase` has removed; each object has a twin
//	check-NUMBER-RESULT       what a reader of all bytes has found
//
// No object changes. NUMBER is that of a point, in 20 digits. Object Lock does not prevent a newer version or a delete marker, so
// readers take the version that a point names, and otherwise the oldest. README.md in this directory has all fields.
package format

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// The paths of objects in a store.
const (
	IdentityKey    = "backup.json"
	PacksFolder    = "packs/"
	SettingsFolder = "settings/"
	PointsFolder   = "points/"
	KeptFolder     = "kept/"
)

// ErrNoBackup is returned for a store without a backup.
var ErrNoBackup = errors.New("there is no backup")

// PointKey returns the key of a point.
func PointKey(number int64) string { return fmt.Sprintf("%s%020d", PointsFolder, number) }

// NewPackKey returns an unused key for a pack that a point will list.
func NewPackKey(point int64) string { return PackPrefix(point) + rand.Text()[:16] }

// PackPrefix begins the keys of the packs of a point.
func PackPrefix(point int64) string { return fmt.Sprintf("%s%020d-", PacksFolder, point) }

// NumberOf returns the number of the point that a key belongs to, or 0 for a foreign key.
func NumberOf(key string) int64 {
	name, isCheck := strings.CutPrefix(key, CheckPrefix)
	if !isCheck {
		_, name, _ = strings.Cut(key, "/")
	}
	if len(name) >= 20 {
		if n, err := strconv.ParseUint(name[:20], 10, 62); err == nil {
			return int64(n)
		}
	}
	return 0
}

// Identity is the content of backup.json.
type Identity struct {
	Version   int        `json:"version"`
	ID        kafka.UUID `json:"id"`
	ClusterID string     `json:"clusterId"`
}

// NewIdentity returns the identity for a new backup of a cluster.
func NewIdentity(clusterID string) Identity { return Identity{version, kafka.NewUUID(), clusterID} }

// Encode returns the bytes of backup.json.
func (id Identity) Encode() []byte {
	data, _ := json.Marshal(id) // these fields cannot fail
	return fmt.Appendf(nil, "%s,\"crc32c\":%d}\n", data[:len(data)-1], Checksum(data))
}

func decodeIdentity(data []byte) (id Identity, err error) {
	fields, sum, _ := bytes.Cut(data, []byte(`,"crc32c":`))
	fields = append(slices.Clip(fields), '}')
	if string(sum) != fmt.Sprintf("%d}\n", Checksum(fields)) || json.Unmarshal(fields, &id) != nil {
		return Identity{}, damaged("it has a wrong checksum")
	}
	if id.Version > version {
		return id, unknownVersion(id.Version)
	}
	return id, nil
}

// Backup reads the points that a store had when it was opened. It is safe for concurrent use.
type Backup struct {
	Identity
	IdentityLoss error // why backup.json was not read. The identity is then the copy in the settings; it is zero without one.
	Store        store.Store
	Points       []Listed // by number; the oldest may have expired, and remain because later points need their packs
}

// Listed is the oldest version of a point's object.
type Listed struct {
	Number int64
	store.Object
}

// Originals returns the oldest version of each key with a prefix.
func Originals(ctx context.Context, s store.Store, prefix string) ([]store.Object, error) {
	all, err := s.List(ctx, prefix)
	all = slices.DeleteFunc(all, func(o store.Object) bool { return o.DeleteMarker })
	return slices.CompactFunc(all, func(a, b store.Object) bool { return a.Key == b.Key }), err
}

func listPoints(ctx context.Context, s store.Store, upTo int64) ([]Listed, error) {
	objects, err := Originals(ctx, s, PointsFolder)
	points := make([]Listed, 0, len(objects))
	for _, o := range objects {
		if n := NumberOf(o.Key); 0 < n && n <= upTo && o.Key == PointKey(n) {
			points = append(points, Listed{n, o})
		}
	}
	return points, err
}

// Open reads a backup's identity, and lists its points.
func Open(ctx context.Context, s store.Store) (*Backup, error) {
	s = store.WithRetries(s)
	points, err := listPoints(ctx, s, math.MaxInt64)
	// A listing may omit a point that is written meanwhile, and yet have the next. A gap that is still there afterwards is real.
	if last := len(points) - 1; err == nil && last >= 0 && points[last].Number-points[0].Number > int64(last) {
		points, err = listPoints(ctx, s, points[last].Number)
	}
	if err != nil {
		return nil, err
	}
	b := &Backup{Store: s, Points: points}
	b.Identity, err = ReadIdentity(ctx, s)
	switch {
	case errors.Is(err, errNoIdentity) && len(points) == 0:
		return nil, fmt.Errorf("%w at %s", ErrNoBackup, s)
	case Unavailable(err):
		b.IdentityLoss = err
		err = b.recoverIdentity(ctx)
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}

// recoverIdentity takes the identity from the newest whole settings.
func (b *Backup) recoverIdentity(ctx context.Context) error {
	s, _, err := b.nearestSettings(ctx, math.MaxInt64, "")
	if s != nil {
		b.Identity = s.Writer.Identity
	}
	return err
}

// errNoIdentity is the error of a store that does not list backup.json.
var errNoIdentity = fmt.Errorf("%w", store.ErrMissing)

// ReadIdentity reads backup.json.
func ReadIdentity(ctx context.Context, s store.Store) (id Identity, _ error) {
	found, err := Originals(ctx, s, IdentityKey)
	if err != nil {
		return id, err
	}
	if len(found) == 0 || found[0].Key != IdentityKey {
		return id, about(s, IdentityKey, errNoIdentity)
	}
	_, err = Read(ctx, s, found[0].Ref, 0, 64<<10, func(data []byte) (err error) {
		id, err = decodeIdentity(data)
		return err
	})
	return id, err
}

func (b *Backup) about(key string, err error) error { return about(b.Store, key, err) }

// Search returns the index in Points of the first point at or after a number, and whether it has that number.
func (b *Backup) Search(number int64) (int, bool) {
	return slices.BinarySearchFunc(b.Points, number, func(l Listed, n int64) int { return cmp.Compare(l.Number, n) })
}

// Between returns the listed points from first to last.
func (b *Backup) Between(first, last int64) []Listed {
	from, _ := b.Search(first)
	to, _ := b.Search(last + 1)
	return b.Points[min(from, to):to]
}

// read passes the first bytes of a point to decode, which may be called twice.
func (b *Backup) read(ctx context.Context, number, length int64, decode func(rawHeader, []byte) error) error {
	i, ok := b.Search(number)
	if !ok {
		return b.about(PointKey(number), store.ErrMissing)
	}
	_, err := Read(ctx, b.Store, b.Points[i].Ref, 0, min(length, b.Points[i].Size), func(data []byte) error {
		h, err := decodeHeader(data)
		switch {
		case err != nil:
			return err
		case h.Number != number:
			return damaged("it contains another point")
		}
		return decode(h, data)
	})
	return err
}

// Header reads the header of a point.
func (b *Backup) Header(ctx context.Context, number int64) (h Header, _ error) {
	err := b.read(ctx, number, headerLen, func(raw rawHeader, _ []byte) error {
		h = raw.header()
		return nil
	})
	return h, err
}

// Point reads a whole point.
func (b *Backup) Point(ctx context.Context, number int64) (p *Point, _ error) {
	err := b.read(ctx, number, headerLen+2*partBytesMax, func(_ rawHeader, data []byte) (err error) {
		if p, err = DecodePoint(data); err == nil {
			p.Digest = digestOf(data)
		}
		return err
	})
	return p, err
}

// Contents reads only the header and the packs of a point. One request is enough for about 2,000 pieces.
func (b *Backup) Contents(ctx context.Context, number int64) (p *Point, err error) {
	for length := int64(32 << 10); p == nil && err == nil; {
		err = b.read(ctx, number, length, func(h rawHeader, data []byte) error {
			if needed := headerLen + int64(h.Contents.Length); needed > length {
				length = needed
				return nil
			}
			decoded := &Point{Header: h.header()}
			err := decoded.decodePart(data[headerLen:], h.Contents, (*coder).contents)
			if err == nil {
				p = decoded
			}
			return err
		})
	}
	return p, err
}
