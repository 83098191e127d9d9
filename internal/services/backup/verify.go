package backup

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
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
	Affected                 []string // the topics that the newest point of some kind cannot restore
	NewestLost               bool     // such a point cannot be read itself
	Endangered               []string // the topics that later points will lack unless the writer learns of the damage
	Archived                 bool     // some faults are archived objects, which must be restored from the archive tier
	Unreadable               bool     // some objects cannot be read now, but may be intact
	ErasuresLost             bool     // a restore cannot leave out all erased values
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
	if v.ErasuresLost {
		all = append(all, "Until the lost erasures expire, each restore needs --with-erased. Repeat all erasures after it.")
	}
	recopied := v.Affected
	if v.Unrecorded != nil {
		recopied = slices.Compact(slices.Sorted(slices.Values(slices.Concat(recopied, v.Endangered))))
	}
	switch topics := kafka.SomeOf(recopied); {
	case len(v.Faults) == 0:
		return nil
	case topics == "" && v.NewestLost:
		all = append(all, "One of the newest points cannot be read, so a restore may take an earlier one. Run the backup for a new point.")
	case topics == "":
		all = append(all, "The records of the newest point are whole. The faults end when the affected points expire.")
	case errors.Is(v.Unrecorded, errDryRun):
		all = append(all, fmt.Sprintf("Verify again without --dry-run, so that the backup copies %s anew.", topics))
	case v.Unrecorded != nil:
		all = append(all, fmt.Sprintf("The damage could not be recorded for the backup (%v). Stop the backup, and start it once with "+
			"its usual flags and --renew-now %s.", v.Unrecorded, strings.Join(recopied, ",")))
	default:
		all = append(all,
			fmt.Sprintf("The running backup copies %s anew by itself, within an hour; a stopped one does at its start.", topics))
	}
	if slices.ContainsFunc(v.Faults, func(f Fault) bool { return !f.topics.empty() }) {
		all = append(all, "`millrace backup restore --skip-damaged` restores what is whole of an affected point.")
	}
	return all
}

// Fault is a damaged or missing object.
type Fault struct {
	Problem  string    // names the object
	From, To time.Time // of the first and the last point that is affected

	topics     *topicSet
	ofErasures bool // both twins are unavailable
}

// Topics returns those that cannot be restored, sorted; none if no readable kept point needs the object.
func (f Fault) Topics() []string { return f.topics.sorted() }

func (f Fault) String() string {
	if f.ofErasures {
		return f.Problem + "; its twin is unavailable too, so a restore cannot leave out all erased values"
	}
	if f.topics.empty() {
		return f.Problem + "; no other kept point is affected"
	}
	return fmt.Sprintf("%s; %s cannot be restored at points from %s to %s",
		f.Problem, kafka.SomeOf(f.Topics()), format.Stamp(f.From), format.Stamp(f.To))
}

// openFault is a fault whose effects are being collected.
type openFault struct {
	*format.Loss
	*effects
}

// effects are those of one fault, or of lost points in a row: a gap has all of these as its cause, or none.
type effects struct {
	faults   int
	topics   topicSet
	from, to *format.Header // nil without topics
	builtOn  bool           // later points would need it
}

// gapUse says which points need the gaps of a copy. The cuts of a copy move forward, so each marks only its ends.
type gapUse struct {
	topic string
	// By the index of the gap: the first point whose cut reaches it, and the last one whose cut begins with it, or nil.
	from, to []*format.Header
}

// verifier adds up, by object, what a scan says about the cuts of all kept points.
type verifier struct {
	*inventory
	VerifyOptions
	scan     format.Scan
	findings []*openFault
	byLoss   map[*format.Loss]*openFault
	row      *effects // of the lost points that the scan has just passed, or nil
	topics   *topicTable
	uses     map[format.CopyID]*gapUse
	settings map[store.Ref]*format.Loss // nil for those that are whole
	reread   map[int64]bool             // the points whose packs were read because of a check
	awaited  []int64                    // the newest point of each kind, until it is checked

	mu      sync.Mutex         // for the readers of packs
	result  Verified           // they set PacksRead and BytesRead
	sample  float64            // a pack is read whenever this passes a whole number
	commits map[int64][]string // by point, the topics that break rule 1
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
	v := &verifier{inventory: inv, VerifyOptions: o, byLoss: map[*format.Loss]*openFault{}, uses: map[format.CopyID]*gapUse{},
		settings: map[store.Ref]*format.Loss{}, reread: map[int64]bool{}, sample: rand.Float64(), commits: map[int64][]string{},
		awaited: []int64{inv.newest.LastExact, inv.newest.LastLoose, inv.newest.Number}, topics: &topicTable{bit: map[string]int{}}}
	for _, cause := range []error{inv.IdentityLoss, inv.kept.Loss} {
		if cause != nil {
			v.found(&format.Loss{Point: math.MaxInt64, Cause: cause})
		}
	}
	if o.DryRun {
		v.result.Unrecorded = errDryRun
	}
	v.scan = format.Scan{Backup: inv.Backup, Depth: format.Listings, Packs: inv.packs, Checks: inv.checks, States: true, Reads: v.reads,
		Visit: func(found format.Scanned) error { return v.check(ctx, found) }}
	for _, run := range needed.runs(inv.Points[len(inv.Points)-1].Number) {
		v.row = nil
		if err := v.scan.Run(ctx, run[0], run[1]); err != nil {
			return nil, err
		}
	}
	if err := v.checkEnd(ctx); err != nil {
		return nil, err
	}
	if err := v.checkErasures(ctx); err != nil {
		return nil, err
	}
	v.addGaps()
	return v.finish(ctx)
}

func (v *verifier) found(loss *format.Loss) *openFault {
	if v.byLoss[loss] == nil {
		v.byLoss[loss] = &openFault{loss, &effects{faults: 1, topics: topicSet{table: v.topics}}}
		v.findings = append(v.findings, v.byLoss[loss])
	}
	return v.byLoss[loss]
}

// causes yields the effects of the losses of a gap, each once.
func (v *verifier) causes(gap format.Gap) iter.Seq[*effects] {
	return func(yield func(*effects) bool) {
		for i := 0; i < len(gap.Losses); {
			e := v.found(gap.Losses[i]).effects
			if !yield(e) {
				return
			}
			i += e.faults
		}
	}
}

// extendRow lets a lost point share the effects of the lost points right before it.
func (v *verifier) extendRow(f *openFault) {
	if v.row != nil {
		f.effects = v.row
		f.faults++
	}
	v.row = f.effects
}

func (f *effects) affects(topic string, from, to *format.Header) {
	f.topics.add(topic)
	if f.from == nil || from.Number < f.from.Number {
		f.from = from
	}
	f.to = later(f.to, to)
}

// later returns the later of two points, which may be nil.
func later(a, b *format.Header) *format.Header {
	if a == nil || b != nil && b.Number > a.Number {
		return b
	}
	return a
}

func (v *verifier) check(ctx context.Context, found format.Scanned) error {
	for _, loss := range found.Losses {
		v.found(loss).builtOn = loss.Point > v.newest.Number // no state says what needs it
	}
	p := found.Point
	if p == nil {
		v.extendRow(v.found(found.Losses[0]))
		return nil
	}
	v.row = nil
	if i, _ := v.Search(p.Number); v.Progress != nil {
		v.Progress(i+1, len(v.Points))
	}
	v.result.Packs += len(p.Packs)
	if format.Damaged(v.checks, p.Number) {
		v.reread[p.Number] = true
	}
	if !found.Whole || !v.kept.Has(p.Number) {
		return nil
	}
	if _, seen := v.settings[p.Settings]; !seen {
		v.settings[p.Settings] = nil
		if _, err := v.Settings(ctx, p); format.Unavailable(err) {
			v.settings[p.Settings] = v.found(&format.Loss{Point: format.NumberOf(p.Settings.Key), Cause: err}).Loss
		} else if err != nil {
			return err
		}
	}
	v.result.Points++
	v.checkTopics(p)
	return nil
}

func (v *verifier) checkTopics(p *format.Point) {
	v.mu.Lock()
	commits := v.commits[p.Number]
	v.mu.Unlock()
	h := new(p.Header)
	settings := v.settings[p.Settings]
	for _, t := range p.Topics {
		if settings != nil {
			v.found(settings).affects(t.Name, h, h)
		}
		commit := slices.Contains(commits, t.Name)
		if commit {
			split := fmt.Errorf("point %d is called exact, but a transaction committed during its cut", p.Number)
			v.found(&format.Loss{Point: p.Number, Cause: split}).affects(t.Name, h, h)
		}
		if (v.markGaps(h, t) || settings != nil || commit) && slices.Contains(v.awaited, p.Number) {
			v.result.Affected = append(v.result.Affected, t.Name)
		}
	}
	v.awaited = slices.DeleteFunc(v.awaited, func(number int64) bool { return number == p.Number || number == 0 })
}

// markGaps reports whether the cuts of a topic have gaps.
func (v *verifier) markGaps(h *format.Header, t format.Topic) (lacks bool) {
	for _, part := range t.Partitions {
		from, to := v.scan.Lacks(part.Cut)
		if from == to {
			continue
		}
		if v.uses[part.Copy] == nil {
			v.uses[part.Copy] = &gapUse{topic: t.Name}
		}
		use := v.uses[part.Copy]
		for len(use.from) < to {
			use.from, use.to = append(use.from, h), append(use.to, nil)
		}
		use.to[from] = h
		lacks = true
	}
	return lacks
}

// addGaps adds the effects of the gaps to the faults that cause them.
func (v *verifier) addGaps() {
	for _, id := range slices.Sorted(maps.Keys(v.uses)) {
		use := v.uses[id]
		var to *format.Header
		for i, from := range use.from {
			to = later(to, use.to[i])
			if to == nil || to.Number < from.Number {
				continue
			}
			for e := range v.causes(v.scan.Gaps(id)[i]) {
				e.affects(use.topic, from, to)
			}
		}
	}
	for topic, c := range v.newest.Copies { // no cut has a renewal yet, or the offsets after the last cut
		from, to := v.scan.Lacks(format.Cut{Copy: c.ID, Start: c.First, End: c.Next})
		if from < to {
			v.result.Endangered = append(v.result.Endangered, topic)
		}
		for _, gap := range v.scan.Gaps(c.ID)[from:to] {
			for e := range v.causes(gap) {
				e.builtOn = true
			}
		}
	}
	v.result.Endangered = slices.Compact(v.result.Endangered)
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
		v.found(v.MissingPoints(last+1, written))
		v.result.NewestLost = true
	}
	return err
}

// finish drops the findings that an expiry during the verification explains, and brings the checks in step with the others.
func (v *verifier) finish(ctx context.Context) (_ *Verified, err error) {
	before := v.kept
	if v.kept, err = v.Kept(ctx); err != nil {
		return nil, err
	}
	needed, err := v.needed(ctx)
	if err != nil {
		return nil, err
	}
	r := &v.result
	expired := v.kept.Key() != before.Key()
	for _, f := range v.findings {
		delete(v.reread, f.Point)
		if expired && !needed.has(f.Point) {
			continue
		}
		fault := Fault{Problem: f.Cause.Error(), topics: &f.topics}
		state := format.StateOf(f.Cause)
		if f.from != nil {
			fault.From, fault.To = f.from.Time, f.to.Time
		}
		r.Faults = append(r.Faults, fault)
		r.Archived, r.Unreadable = r.Archived || state == format.Archived, r.Unreadable || state == format.Unreadable
		if (f.from != nil || f.builtOn) && r.Unrecorded == nil {
			r.Unrecorded = v.RecordDamage(ctx, f.Loss)
		}
	}
	r.Affected = slices.Compact(slices.Sorted(slices.Values(r.Affected)))
	r.NewestLost = r.NewestLost || len(v.awaited)+len(v.unreadable) > 0
	// The other checks are about objects that are whole again, as after a copy from another store. If the store refuses, they stay.
	for _, c := range v.checks {
		if !c.Whole && v.reread[c.Point] && !v.DryRun {
			_ = v.Store.Delete(ctx, c.Object.Ref)
		}
	}
	return r, nil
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

// reads takes the sample of the packs, for Scan.Reads.
func (v *verifier) reads(p *format.Point, must bool) func(format.Piece, []byte) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	before := v.sample
	v.sample += v.ReadData
	first := v.ReadData > 0 && v.result.PacksRead == 0 // a small backup has a sample, too
	if !must && !first && v.ReadData < 1 && int(v.sample) == int(before) {
		return nil
	}
	v.result.PacksRead++
	windows := windowsOf(p)
	var d record.Decompressor
	return func(piece format.Piece, batches []byte) error {
		commit, err := checkBatches(piece, batches, windows[piece.Copy], &d)
		v.mu.Lock()
		defer v.mu.Unlock()
		v.result.BytesRead += piece.Length
		if commit {
			v.commits[p.Number] = append(v.commits[p.Number], windows[piece.Copy].topic)
		}
		return err
	}
}

// checkBatches checks the checksums and offsets in a piece, and reports whether it has a commit marker within a window.
func checkBatches(piece format.Piece, batches []byte, w window, d *record.Decompressor) (commit bool, _ error) {
	for next := piece.First; len(batches) > 0; {
		h, rest, err := record.SplitChecked(batches)
		if err != nil || h.NextOffset() <= next || h.NextOffset() > piece.Next {
			return commit, fmt.Errorf("%w: the batch after offset %d is invalid", format.ErrDamaged, next-1)
		}
		commit = commit || w.from <= h.BaseOffset && h.BaseOffset < w.to && isCommit(&h, batches[:h.Length], d)
		batches, next = rest, h.NextOffset()
	}
	return commit, nil
}
