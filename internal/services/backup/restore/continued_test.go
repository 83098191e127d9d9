package restore_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/kafkatest"
)

// history is a backup of the topic orders. The value of each record is its offset.
type history struct {
	dir       string
	committed []int64
	text      string
}

// drawHistory has two producers commit and abort, also across packs. Their last transactions may stay open.
func drawHistory(t *testing.T, seed uint64) history {
	dice, old, h := rand.New(rand.NewPCG(seed, 1)), start(t), history{dir: t.TempDir()}
	old.CreateTopic("orders", 1)
	producers := []*kgo.Client{old.producer(kgo.TransactionalID("a")), old.producer(kgo.TransactionalID("b"))}
	open, aborted := make([][]int64, len(producers)), make([]bool, len(producers))
	for offset := range int64(18) {
		switch i := dice.IntN(5) / 2; {
		case i == len(producers):
			old.write(old.client, "orders", fmt.Sprint(offset))
			h.committed, h.text = append(h.committed, offset), h.text+fmt.Sprintf(" %d:plain", offset)
		case len(open[i]) == 0 || dice.IntN(5) == 0:
			if len(open[i]) == 0 {
				check(producers[i].BeginTransaction())
			}
			old.write(producers[i], "orders", fmt.Sprint(offset))
			open[i], h.text = append(open[i], offset), h.text+fmt.Sprintf(" %d:%c", offset, 'a'+i)
		default:
			commit := aborted[i] != (dice.IntN(5) == 0) // a wrong marker shows only if outcomes differ
			check(producers[i].EndTransaction(old.ctx, kgo.TransactionEndTry(commit)))
			testrun.Await(t, time.Minute, "the marker", func() bool {
				return must(old.admin.ListEndOffsets(old.ctx, "orders"))["orders"][0].Offset > offset
			})
			if commit {
				h.committed = append(h.committed, open[i]...)
			}
			open[i], aborted[i], h.text = nil, !commit, h.text+fmt.Sprintf(" %d:%c,commit=%t", offset, 'a'+i, commit)
		}
		if offset%3 == 2 {
			old.backUp(h.dir)
			h.text += " |"
		}
	}
	return h
}

// ordeal is one restore, in as many runs as it takes.
type ordeal struct {
	*site
	dice    *rand.Rand
	dir     string
	packs   []string
	whole   [][]byte
	request restore.Request

	missing  []restore.Missing // of the last plan that was carried out on the unfinished copy
	promoted bool
}

const (
	packWhole = iota
	packDamaged
	packLost
)

func (o *ordeal) setPack(i, state int) {
	o.t.Log("pack", i, "is", []string{"whole", "damaged", "lost"}[state])
	check(os.WriteFile(o.packs[i], o.whole[i], 0o600))
	switch state {
	case packDamaged:
		flip(o.packs[i])
	case packLost:
		check(os.Remove(o.packs[i]))
	}
}

// changeStore mends, damages or loses some neighbouring packs.
func (o *ordeal) changeStore() {
	first, state := o.dice.IntN(len(o.packs)), o.dice.IntN(3)
	for i := first; i < min(first+1+o.dice.IntN(4), len(o.packs)); i++ {
		o.setPack(i, state)
	}
}

// run is one command. A troubled one is stopped before a step, or meets a pack that was damaged after the plan.
func (o *ordeal) run(troubled bool) (restore.Plan, error) {
	ctx, cancel := context.WithCancel(o.ctx)
	defer cancel()
	stops := []string{"creating the link", restore.StepCopy, "promoting the topics", "configuring the topics"}
	stop, pack, wasPromoted := o.dice.IntN(3*len(stops)), o.dice.IntN(len(o.packs)), o.promoted
	progress := func(p restore.Progress) {
		o.promoted = o.promoted || p.Step == "configuring the topics" && o.request.Exclude == nil
		switch {
		case !troubled:
		case stop < len(stops) && p.Step == stops[stop]:
			cancel()
		case stop >= len(stops) && p.Step == "creating the link":
			o.setPack(pack, packDamaged)
		}
	}
	plan, err := o.try(ctx, restore.Options{Backup: o.open(o.dir), Request: o.request, Timeout: time.Minute, Progress: progress})
	if !wasPromoted && plan.Err() == nil {
		o.missing = plan.Missing
	}
	o.t.Logf("topics %v, exclude %v, skip %t: missing %v: %v", o.request.Topics, o.request.Exclude, o.request.SkipDamaged, plan.Missing, err)
	return plan, err
}

// follow does what a run has advised.
func (o *ordeal) follow(plan restore.Plan, advice string) {
	switch has := func(text string) bool { return strings.Contains(advice, text) }; {
	case has("context canceled"):
	case has("--exclude orders"):
		o.request.Exclude = []string{"orders"}
	case has("begin again with --skip-damaged"):
		link := must(links.Open(o.ctx, o.client, plan.Link))
		for _, name := range must(link.Topics(o.ctx)) {
			check(topics.One(topics.Delete(o.ctx, o.client, name)))
		}
		check(link.Delete(o.ctx))
		o.request.SkipDamaged = true
	case has("give that flag again"), has("--skip-damaged restores all that is whole"):
		o.request.SkipDamaged = true
	default:
		o.t.Fatal("no way on:", advice)
	}
}

// finish runs the restore until it succeeds. The store calms down after some runs, and then the advice must lead to the end.
func (o *ordeal) finish() {
	troubled := 1 + o.dice.IntN(4)
	for n := range troubled + 6 {
		plan, err := o.run(n < troubled)
		switch {
		case err != nil:
			o.follow(plan, err.Error())
		case o.request.Exclude == nil:
			return
		default:
			o.request = restore.Request{Topics: o.request.Exclude, SkipDamaged: true}
		}
		if n < troubled {
			o.changeStore()
			o.request.SkipDamaged = o.request.SkipDamaged != (o.dice.IntN(6) == 0)
		}
	}
	o.t.Fatal("the advice leads to no end")
}

// judge compares what a read_committed consumer gets with the history and the plan.
func (o *ordeal) judge(h history) {
	var got []int64
	for _, r := range o.readCommitted("orders") {
		if string(r.Value) != strconv.FormatInt(r.Offset, 10) || !slices.Contains(h.committed, r.Offset) || slices.Contains(got, r.Offset) {
			o.t.Errorf("offset %d has %s, which was not committed there, or comes twice", r.Offset, r.Value)
		}
		got = append(got, r.Offset)
	}
	for _, offset := range h.committed {
		listed := slices.ContainsFunc(o.missing, func(m restore.Missing) bool { return m.First <= offset && offset <= m.Last })
		if !listed && !slices.Contains(got, offset) {
			o.t.Errorf("offset %d was committed and is absent, but the plan lists only %v", offset, o.missing)
		}
	}
}

func TestARestoreThatSucceedsGivesNoAbortedRecordAndListsAllThatItLacks(t *testing.T) {
	t.Parallel()
	const seedsPerHistory = 10
	first, seeds, histories := testrun.Seed(t), testrun.Size[uint64](4, 20), map[uint64]history{}
	if testrun.Long() {
		seeds = 200
	}
	for seed := first; seed-first < seeds; seed++ {
		if _, has := histories[seed/seedsPerHistory]; !has {
			histories[seed/seedsPerHistory] = drawHistory(t, seed/seedsPerHistory)
		}
		h := histories[seed/seedsPerHistory]
		t.Run(fmt.Sprint("SEED=", seed), func(t *testing.T) {
			t.Parallel()
			t.Log(h.text)
			s := start(t, kafkatest.Property("replica.fetch.response.max.bytes", "1")) // the copy gets each batch before the damage
			o := &ordeal{site: s, dice: rand.New(rand.NewPCG(seed, 2)), dir: t.TempDir()}
			check(os.CopyFS(o.dir, os.DirFS(h.dir)))
			o.packs = must(filepath.Glob(o.dir + "/packs/*"))
			for _, pack := range o.packs {
				o.whole = append(o.whole, must(os.ReadFile(pack)))
			}
			if o.request.SkipDamaged = o.dice.IntN(2) == 0; o.dice.IntN(2) == 0 {
				o.request.Topics = []string{"orders"}
			}
			if o.dice.IntN(4) == 0 {
				o.changeStore()
			}
			o.finish()
			o.judge(h)
		})
	}
}
