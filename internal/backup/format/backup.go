// Package format encodes, finds and reads the objects of a backup.
//
//	backup.json               the format's version, the backup's id, the source's cluster id
//	packs/NUMBER-RANDOM-RUN   record batches
//	settings/NUMBER-SHA256    topics, ACLs, quotas and users
//	points/NUMBER             lists the packs with its number; written after them
//	kept/NUMBER-EXACT         the points before NUMBER have expired, except the point EXACT
//
// No object changes. NUMBER is that of a point, in 20 digits. Object Lock does not prevent a newer version or a delete marker, so
// readers take the version that a point names, and otherwise the oldest. docs/reference/backup-format.md has all fields.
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

	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/kafka"
)

// The places of objects in a store.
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
func NewPackKey(point int64) string { return packPrefix(point) + rand.Text()[:16] }

func packPrefix(point int64) string { return fmt.Sprintf("%s%020d-", PacksFolder, point) }

// NumberOf returns the number of the point that a key belongs to, or 0 for a foreign key.
func NumberOf(key string) int64 {
	if _, name, _ := strings.Cut(key, "/"); len(name) >= 20 {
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
	if err = json.Unmarshal(data, &id); err == nil && id.Version > version {
		return id, unknownVersion(id.Version)
	}
	if err != nil || !bytes.Equal(data, id.Encode()) {
		return id, damaged("it has a wrong checksum")
	}
	return id, nil
}

// Backup reads the points that a store had when it was opened. It is safe for concurrent use.
type Backup struct {
	Identity
	Store  store.Store
	Points []Listed // by number; the oldest may have expired, and remain because later points need their packs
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
	points, err := listPoints(ctx, s, math.MaxInt64)
	// A listing may omit a point that is written meanwhile, and yet have the next. A gap that is still there afterwards is real.
	if last := len(points) - 1; err == nil && last >= 0 && points[last].Number-points[0].Number > int64(last) {
		points, err = listPoints(ctx, s, points[last].Number)
	}
	if err != nil {
		return nil, err
	}
	identity, err := ReadIdentity(ctx, s)
	switch {
	case errors.Is(err, errNoIdentity) && len(points) == 0:
		return nil, fmt.Errorf("%w at %s", ErrNoBackup, s)
	case err != nil:
		return nil, err
	}
	return &Backup{Identity: identity, Store: s, Points: points}, nil
}

// errNoIdentity is the error of a store that does not list backup.json.
var errNoIdentity = fmt.Errorf("%w", store.ErrMissing)

// ReadIdentity reads backup.json.
func ReadIdentity(ctx context.Context, s store.Store) (Identity, error) {
	b := &Backup{Store: s}
	found, err := Originals(ctx, s, IdentityKey)
	if err != nil {
		return Identity{}, err
	}
	if len(found) == 0 || found[0].Key != IdentityKey {
		return Identity{}, b.about(IdentityKey, errNoIdentity)
	}
	data, err := s.Get(ctx, found[0].Ref, 0, 64<<10)
	if err != nil {
		return Identity{}, err
	}
	identity, err := decodeIdentity(data)
	return identity, b.about(IdentityKey, err)
}

// IsLoss reports whether an error is about a damaged or missing object, so that a retry cannot help.
func IsLoss(err error) bool { return errors.Is(err, ErrDamaged) || errors.Is(err, store.ErrMissing) }

func (b *Backup) about(key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s/%s: %w", b.Store, key, err)
}

// Search returns the index in Points of the first point at or after a number, and whether it has that number.
func (b *Backup) Search(number int64) (int, bool) {
	return slices.BinarySearchFunc(b.Points, number, func(l Listed, n int64) int { return cmp.Compare(l.Number, n) })
}

// read returns the first bytes of a point.
func (b *Backup) read(ctx context.Context, number, length int64) (h rawHeader, data []byte, err error) {
	i, ok := b.Search(number)
	if !ok {
		return h, nil, b.about(PointKey(number), store.ErrMissing)
	}
	if data, err = b.Store.Get(ctx, b.Points[i].Ref, 0, min(length, b.Points[i].Size)); err != nil {
		return h, nil, err
	}
	if h, err = decodeHeader(data); err == nil && h.Number != number {
		err = damaged("it contains another point")
	}
	return h, data, b.about(b.Points[i].Key, err)
}

// Header reads the header of a point.
func (b *Backup) Header(ctx context.Context, number int64) (Header, error) {
	h, _, err := b.read(ctx, number, headerLen)
	if err != nil {
		return Header{}, err
	}
	return h.header(), nil
}

// Point reads a whole point.
func (b *Backup) Point(ctx context.Context, number int64) (*Point, error) {
	_, data, err := b.read(ctx, number, headerLen+2*partBytesMax)
	if err != nil {
		return nil, err
	}
	p, err := DecodePoint(data)
	return p, b.about(PointKey(number), err)
}

// Contents reads only the header and the packs of a point. One request is enough for about 2,000 pieces.
func (b *Backup) Contents(ctx context.Context, number int64) (*Point, error) {
	h, data, err := b.read(ctx, number, 32<<10)
	if length := headerLen + int64(h.Contents.Length); err == nil && length > int64(len(data)) {
		h, data, err = b.read(ctx, number, length)
	}
	if err != nil {
		return nil, err
	}
	p := &Point{Header: h.header()}
	if err := p.decodePart(data[headerLen:], h.Contents, (*coder).contents); err != nil {
		return nil, b.about(PointKey(number), err)
	}
	return p, nil
}
