package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/kafka"
)

// VerifyOptions configure Verify.
type VerifyOptions struct {
	ReadData float64 // the share of the packs to read, from 0 to 1; each run takes another sample
	DryRun   bool    // record and withdraw no check
	Progress func(done, total int)
}

// Verified is the result of Verify.
type Verified struct {
	Points, Packs, PacksRead int
	BytesRead                int64
	Faults                   []Fault
	Affected                 []string // the topics that the newest point, or the newest exact one, cannot restore
	Archived                 bool     // some faults end with a thaw
	Unreadable               bool     // some objects may be whole
	Unrecorded               error    // why `status` and the writer do not learn of damaged bytes
}

var errDryRun = errors.New("this is a dry run")

// Advice says what to do about the faults. None of it takes a second writer, or changes a point.
func (v *Verified) Advice() (all []string) {
	if v.Archived {
		all = append(all, "Thaw the archived objects before a restore, and end the lifecycle rule that archives them.")
	}
	if v.Unreadable {
		all = append(all, "An unreadable object may be whole: check its rights, its key and the disk, and verify again.")
	}
	switch topics := kafka.SomeOf(v.Affected); {
	case len(v.Faults) == 0:
		return nil
	case topics == "":
		all = append(all, "The records of the newest point are whole. The faults end when the affected points expire.")
	case errors.Is(v.Unrecorded, errDryRun):
		all = append(all, fmt.Sprintf("Verify again without --dry-run, so that the backup copies %s anew.", topics))
	case v.Unrecorded != nil:
		all = append(all, fmt.Sprintf("The damage could not be recorded for the backup (%v). Stop the backup, and start it once with "+
			"its usual flags and --renew-now %s.", v.Unrecorded, strings.Join(v.Affected, ",")))
	default:
		all = append(all,
			fmt.Sprintf("The running backup copies %s anew by itself, within an hour; a stopped one does at its start.", topics))
	}
	if slices.ContainsFunc(v.Faults, func(f Fault) bool { return len(f.Topics) > 0 }) {
		all = append(all, "`millrace backup restore --skip-damaged` restores what is whole of an affected point.")
	}
	return all
}

// Fault is a damaged or missing object.
type Fault struct {
	Problem  string    // names the object
	Topics   []string  // those that cannot be restored; empty if no readable kept point needs the object
	From, To time.Time // of the first and the last point that is affected
}

func (f Fault) String() string {
	if len(f.Topics) == 0 {
		return f.Problem + "; no other kept point is affected"
	}
	return fmt.Sprintf("%s; %s cannot be restored at points from %s to %s",
		f.Problem, kafka.SomeOf(f.Topics), format.Stamp(f.From), format.Stamp(f.To))
}

// openFault is a fault whose effects are being collected.
type openFault struct {
	Fault
	point  int64 // that the object belongs to
	topics map[string]bool
	hidden []format.CopyID // the copies whose damage no listing shows
	newest []string        // the topics that it takes from the points that `status` checks
	// next is the next lost point, if no cut lies between them. Either may have listed the pieces that are missing after it.
	next *openFault
}

func (v *verifier) affects(f *openFault, p *format.Point, topic string) {
	f.topics[topic], f.From, f.To = true, cmp.Or(f.From, p.Time), p.Time
	if p.Number == v.newest.Number || p.Number == v.newest.LastExact {
		f.newest = append(f.newest, topic)
	}
}

// coverage is what the points so far list of a copy.
type coverage struct {
	next  int64
	holes []hole
}

type hole struct {
	from, to int64
	cause    *openFault // nil if no lost object explains it
}

// verifier passes once over the points, oldest first. Its memory grows with the copies, and not with their pieces.
type verifier struct {
	*inventory
	VerifyOptions
	result    Verified
	findings  []*openFault
	lostPoint *openFault // the last point that could not be read
	lastCut   int64      // the last point whose cuts were checked
	unlisted  *openFault // pieces are missing although no point is
	copies    map[format.CopyID]*coverage
	settings  map[store.Ref]*openFault // nil for those that are whole
	reread    map[int64]bool           // the points whose packs were read because of a check
	sample    float64                  // a pack is read whenever this passes a whole number
}

// Verify checks that the objects of all kept points exist, and that each copy is continuous. In the packs that it reads, it checks
// all checksums and offsets, and that no exact point has a commit marker within its cut's window.
func Verify(ctx context.Context, s store.Store, o VerifyOptions) (*Verified, error) {
	if !(0 <= o.ReadData && o.ReadData <= 1) {
		return nil, errors.New("--read-data must be between 0% and 100%")
	}
	inv, err := takeInventory(ctx, s)
	if err != nil {
		return nil, err
	}
	if len(inv.Points) == 0 {
		return nil, fmt.Errorf("%s has no point, so nothing can be restored", s)
	}
	needed, err := inv.needed(ctx)
	if err != nil {
		return nil, err
	}
	v := &verifier{inventory: inv, VerifyOptions: o, copies: map[format.CopyID]*coverage{}, settings: map[store.Ref]*openFault{},
		reread: map[int64]bool{}, sample: rand.Float64()}
	if inv.IdentityLoss != nil {
		v.found(math.MaxInt64, inv.IdentityLoss)
	}
	if inv.kept.Loss != nil {
		v.found(math.MaxInt64, inv.kept.Loss)
	}
	if o.DryRun {
		v.result.Unrecorded = errDryRun
	}
	points := slices.DeleteFunc(slices.Clone(inv.Points), func(l format.Listed) bool { return !needed.has(l.Number) })
	done, previous := 0, int64(0)
	read := func(ctx context.Context, l format.Listed) (*format.Point, error) { return inv.Point(ctx, l.Number) }
	err = format.Ahead(ctx, points, requestsAtOnce, read, func(l format.Listed, p *format.Point, err error) error {
		if first := needed.after(previous); first < l.Number {
			v.losePoint(v.found(l.Number-1, fmt.Errorf("%s lacks the points %d to %d", s, first, l.Number-1)))
		}
		done, previous = done+1, l.Number
		if o.Progress != nil {
			o.Progress(done, len(points))
		}
		return v.check(ctx, l, p, err)
	})
	if err != nil {
		return nil, err
	}
	if err := v.checkEnd(ctx); err != nil {
		return nil, err
	}
	return v.finish(ctx)
}

// checkEnd finds lost points after the last listed one. A pack follows the point before its own, and a check follows its point.
func (v *verifier) checkEnd(ctx context.Context) error {
	last := v.Points[len(v.Points)-1].Number
	written := last
	for _, o := range v.packs {
		written = max(written, format.NumberOf(o.Key)-1)
	}
	for _, c := range v.checks {
		written = max(written, c.Point)
	}
	if written == last {
		return nil
	}
	found, err := format.Originals(ctx, v.Store, format.PointKey(written)) // it may be newer than the listing of the points
	if err == nil && len(found) == 0 {
		v.found(written, fmt.Errorf("%s lacks the points %d to %d", v.Store, last+1, written))
	}
	return err
}

// finish drops the findings that an expiry during the verification explains.
func (v *verifier) finish(ctx context.Context) (_ *Verified, err error) {
	before := v.kept
	if v.kept, err = v.Kept(ctx); err != nil {
		return nil, err
	}
	needed, err := v.needed(ctx)
	for _, f := range slices.Backward(v.findings) {
		if f.Topics = slices.Sorted(maps.Keys(f.topics)); len(f.Topics) == 0 && f.next != nil {
			f.Topics, f.From, f.To = f.next.Topics, f.next.From, f.next.To
		}
	}
	for _, f := range v.findings {
		if v.kept.Key() != before.Key() && !needed.has(f.point) {
			continue
		}
		v.result.Faults, v.result.Affected = append(v.result.Faults, f.Fault), append(v.result.Affected, f.newest...)
		// No cut says what needs an object after the last readable point.
		if (len(f.Topics) > 0 || f.point > v.newest.Number) && v.result.Unrecorded == nil {
			v.result.Unrecorded = v.RecordDamage(ctx, f.point, f.hidden)
		}
	}
	slices.Sort(v.result.Affected)
	v.result.Affected = slices.Compact(v.result.Affected)
	v.withdrawChecks(ctx)
	return &v.result, err
}

// withdrawChecks deletes the checks about objects that are whole again, as after a copy from another store. If that is refused, they stay.
func (v *verifier) withdrawChecks(ctx context.Context) {
	for _, c := range v.checks {
		faulty := slices.ContainsFunc(v.findings, func(f *openFault) bool { return f.point == c.Point })
		if !c.Whole && v.reread[c.Point] && !faulty && !v.DryRun {
			_ = v.Store.Delete(ctx, c.Object.Ref)
		}
	}
}

func (v *verifier) found(point int64, problem error) *openFault {
	f := &openFault{Fault: Fault{Problem: problem.Error()}, point: point, topics: map[string]bool{}}
	v.result.Archived = v.result.Archived || format.StateOf(problem) == format.Archived
	v.result.Unreadable = v.result.Unreadable || format.StateOf(problem) == format.Unreadable
	v.findings = append(v.findings, f)
	return f
}

func (v *verifier) losePoint(f *openFault) {
	if v.lostPoint != nil && v.lostPoint.point > v.lastCut {
		v.lostPoint.next = f
	}
	v.lostPoint = f
}

func (v *verifier) check(ctx context.Context, l format.Listed, p *format.Point, err error) error {
	whole := err == nil
	if format.Unavailable(err) {
		f := v.found(l.Number, fmt.Errorf("the point written at %s cannot be read: %w", format.Stamp(l.Modified), err))
		if p, err = v.Contents(ctx, l.Number); format.Unavailable(err) { // later points need only the contents
			v.losePoint(f)
			if errors.Is(err, format.ErrDamaged) || format.StateOf(err) == format.Unreadable {
				f.hidden = []format.CopyID{format.AnyCopy}
			}
			return nil
		}
	}
	if err != nil {
		return err
	}
	if err := v.checkPacks(ctx, p); err != nil || !whole || !v.kept.Has(p.Number) {
		return err
	}
	v.result.Points++
	v.lastCut = p.Number
	if _, seen := v.settings[p.Settings]; !seen {
		v.settings[p.Settings] = nil
		if _, err := v.Settings(ctx, p); format.Unavailable(err) {
			v.settings[p.Settings] = v.found(format.NumberOf(p.Settings.Key), err)
		} else if err != nil {
			return err
		}
	}
	for _, t := range p.Topics {
		if f := v.settings[p.Settings]; f != nil {
			v.affects(f, p, t.Name)
		}
		for _, part := range t.Partitions {
			v.checkCut(p, t.Name, part.Cut)
		}
	}
	return nil
}

// reach returns the coverage of a copy, with a hole up to an offset that its pieces have not reached.
func (v *verifier) reach(id format.CopyID, offset int64) *coverage {
	c := v.copies[id]
	if c == nil {
		c = &coverage{}
		v.copies[id] = c
	}
	if c.next < offset {
		c.holes, c.next = append(c.holes, hole{c.next, offset, v.lostPoint}), offset
	}
	return c
}

func (v *verifier) checkCut(p *format.Point, topic string, cut format.Cut) {
	for _, h := range v.reach(cut.Copy, cut.End).holes {
		if max(h.from, cut.Start) >= min(h.to, cut.End) {
			continue
		}
		if h.cause == nil && v.unlisted == nil {
			v.unlisted = v.found(math.MaxInt64, errors.New("no point lists some pieces"))
		}
		v.affects(cmp.Or(h.cause, v.unlisted), p, topic)
	}
}

// packCheck is the result for one pack.
type packCheck struct {
	format.Pack
	read    bool
	problem error
	hidden  bool         // the listing does not show it
	bad     map[int]bool // by index of the piece
	split   []string     // the topics that break rule 1
}

// window is where an exact point must have no commit marker.
type window struct {
	topic    string
	from, to int64
}

func windowsOf(p *format.Point) map[format.CopyID]window {
	all := map[format.CopyID]window{}
	for _, t := range p.Topics {
		for _, part := range t.Partitions {
			if p.Kind == format.Exact && !t.Linked && part.A < part.End {
				all[part.Copy] = window{t.Name, part.A, part.End}
			}
		}
	}
	return all
}

func (v *verifier) checkPacks(ctx context.Context, p *format.Point) error {
	checks, windows := make([]*packCheck, len(p.Packs)), windowsOf(p)
	reread := format.Damaged(v.checks, p.Number)
	if reread {
		v.reread[p.Number] = true
	}
	for i, pack := range p.Packs {
		before := v.sample
		v.sample += v.ReadData
		first := v.ReadData > 0 && v.result.Packs == 0 // a small backup has a sample, too
		read := first || reread || v.ReadData == 1 || int(v.sample) > int(before)
		checks[i] = &packCheck{Pack: pack, read: read, bad: map[int]bool{}}
		v.result.Packs++
	}
	check := func(ctx context.Context, c *packCheck) (int, error) { return v.checkPack(ctx, c, windows) }
	return format.Ahead(ctx, checks, uploadsMax, check, func(c *packCheck, bytes int, err error) error {
		v.result.BytesRead += int64(bytes)
		if c.read {
			v.result.PacksRead++
		}
		var f *openFault
		if c.problem != nil {
			f = v.found(p.Number, fmt.Errorf("%s/%s: %w", v.Store, c.Key, c.problem))
		}
		for i, piece := range c.Pieces {
			covered := v.reach(piece.Copy, piece.First)
			covered.next = max(covered.next, piece.Next)
			if c.bad[i] {
				covered.holes = append(covered.holes, hole{piece.First, piece.Next, f})
				if c.hidden {
					f.hidden = append(f.hidden, piece.Copy)
				}
			}
		}
		for _, topic := range c.split {
			split := fmt.Errorf("point %d is called exact, but a transaction committed during its cut", p.Number)
			v.affects(v.found(p.Number, split), p, topic)
		}
		return err
	})
}

// checkPack fills in c, and returns how many bytes it has read. It runs concurrently.
func (v *verifier) checkPack(ctx context.Context, c *packCheck, windows map[format.CopyID]window) (_ int, err error) {
	size, err := format.Readable(ctx, v.Store, v.packs, c.Pack)
	if err != nil && !format.Unavailable(err) {
		return 0, err
	}
	c.problem, c.hidden, c.read = err, err == nil, c.read && size > 0
	var data []byte
	if c.read {
		whole := func(data []byte) error {
			for _, piece := range c.Pieces {
				if _, err := piece.In(data, 0); err != nil {
					return err
				}
			}
			return nil
		}
		if data, err = format.Read(ctx, v.Store, c.Ref, 0, c.Size, whole); err != nil && !format.Unavailable(err) {
			return 0, err
		} else if err != nil && !errors.Is(err, format.ErrDamaged) { // the pieces would only say that they are short
			c.problem = cmp.Or(c.problem, err)
		}
	}
	var d record.Decompressor
	for i, piece := range c.Pieces {
		if piece.Length > 0 && piece.Position+piece.Length > size {
			c.bad[i] = true
		} else if c.read && piece.Length > 0 {
			if err := c.checkPiece(piece, data, windows[piece.Copy], &d); err != nil {
				c.problem, c.bad[i] = cmp.Or(c.problem, err), true
			}
		}
	}
	return len(data), nil
}

func (c *packCheck) checkPiece(piece format.Piece, pack []byte, w window, d *record.Decompressor) error {
	batches, err := piece.In(pack, 0)
	for next := piece.First; len(batches) > 0; {
		h, rest, err := record.SplitChecked(batches)
		if err != nil || h.NextOffset() <= next || h.NextOffset() > piece.Next {
			return fmt.Errorf("%w: the batch after offset %d is invalid", format.ErrDamaged, next-1)
		}
		if w.from <= h.BaseOffset && h.BaseOffset < w.to && isCommit(&h, batches[:h.Length], d) && !slices.Contains(c.split, w.topic) {
			c.split = append(c.split, w.topic)
		}
		batches, next = rest, h.NextOffset()
	}
	return err
}
