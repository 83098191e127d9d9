package format

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"sort"

	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// CheckPrefix begins the keys of checks. They are in no folder: `verify` may run as root, and the writer could not list its folder.
const CheckPrefix = "check-"

// AnyCopy stands for all copies of which a point lists pieces.
const AnyCopy CopyID = 0

// checksMax is how many damaged copies of a pack get a check each.
const checksMax = 8

// Digest distinguishes a restore point from a lost one that had the same number. It covers the header, and so the checksums of both parts. The
// point's time alone would not suffice, because it does not advance while the writer's clock is behind.
type Digest uint64

func digestOf(point []byte) Digest {
	sum := sha256.Sum256(point[:headerLen])
	return Digest(binary.BigEndian.Uint64(sum[:]))
}

// Check is an empty object whose key records the result of reading data in full. A listing does not reveal corrupt bytes, so `status`, a
// restore plan and the writer learn of corruption from these objects.
type Check struct {
	Point int64
	Whole bool   // the point was read whole; otherwise pieces that it lists are damaged
	Copy  CopyID // of these pieces
	// Digest is that of the whole point. Damage has none, because it may be in the header.
	Digest Digest

	Object store.Object // set by Checks
}

// Key returns the key of the check.
func (c Check) Key() string {
	if c.Whole {
		return fmt.Sprintf("%s%020d-whole-%016x", CheckPrefix, c.Point, c.Digest)
	}
	return fmt.Sprintf("%s%020d-damaged-%d", CheckPrefix, c.Point, c.Copy)
}

// Breaks reports whether the recorded damage may affect the copy id, whose needed pieces are listed by firstPoint and later points.
func (c Check) Breaks(id CopyID, firstPoint int64) bool {
	return !c.Whole && (c.Copy == AnyCopy || c.Copy == id) && firstPoint <= c.Point
}

// Checks lists the checks, by point.
func Checks(ctx context.Context, s store.Store) (all []Check, _ error) {
	objects, err := Originals(ctx, s, CheckPrefix)
	for _, o := range objects {
		c := Check{Object: o}
		n, _ := fmt.Sscanf(o.Key, CheckPrefix+"%d-damaged-%d", &c.Point, &c.Copy)
		if n < 2 {
			n, _ = fmt.Sscanf(o.Key, CheckPrefix+"%d-whole-%x", &c.Point, &c.Digest)
			c.Whole = n == 2
		}
		if c.Key() == o.Key {
			all = append(all, c)
		}
	}
	return all, err
}

// Proof returns the check which says that the point was read whole.
func (p *Point) Proof() Check { return Check{Point: p.Number, Whole: true, Digest: p.Digest} }

// Matches reports whether a proof is that of the point that now has its number.
func (b *Backup) Matches(ctx context.Context, proof Check) (matches bool, _ error) {
	err := b.read(ctx, proof.Point, headerLen, func(_ rawHeader, data []byte) error {
		matches = digestOf(data) == proof.Digest
		return nil
	})
	return matches, err
}

// Record stores a check.
func (b *Backup) Record(ctx context.Context, c Check) error {
	if _, err := b.Store.Put(ctx, c.Key(), nil); !errors.Is(err, store.ErrExists) {
		return err
	}
	return nil
}

// RecordDamage stores the checks for what no listing shows of some losses.
func (b *Backup) RecordDamage(ctx context.Context, losses ...*Loss) error {
	for _, loss := range losses {
		for _, id := range loss.hidden {
			if err := b.Record(ctx, Check{Point: loss.Point, Copy: id}); err != nil {
				return err
			}
		}
	}
	return nil
}

// Damaged reports whether a check has found damage in what a point lists. The checks are sorted by key, so damage precedes a proof.
func Damaged(checks []Check, point int64) bool {
	i := sort.Search(len(checks), func(i int) bool { return checks[i].Point >= point })
	return i < len(checks) && checks[i].Point == point && !checks[i].Whole
}
