package logdir

import (
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Tools are the commands for a stopped node in d1. They come from outside, since their package imports this one.
type Tools struct {
	Format         func(vfs.FS, []LifeTopic) error
	Export, Import func(disk vfs.FS, to string) error
	Check          func(vfs.FS) error // an error is a report of damage
}

const (
	secondStart = "a second start"
	afterCheck  = "a start after a check without damage"
	afterUndo   = "a start after the harm was undone"
)

// violation is an outcome that the invariant forbids.
type violation struct {
	harm
	stop     stopKind
	consumer string
	got      outcome
	longer   bool // the harm gave the log offsets that it did not have
}

func (v violation) in(pattern string) bool {
	matches, _ := path.Match("d1/"+pattern, v.path)
	return matches
}

// exceptions are those of doc.go, under the same names.
var exceptions = map[string]func(violation) bool{
	"The last 50 ms": func(v violation) bool {
		return v.got == lacksRecent && (v.in("millrace-journal.?") || v.stop == byPowerCut && (v.in("?-?") || v.in("*/*.log")))
	},
	"A used journal": func(v violation) bool {
		return v.in("millrace-journal.?") && v.consumer == afterUndo && v.got == refused
	},
	"Foreign batches": func(v violation) bool {
		tooLong := v.got == refused && v.longer && (v.consumer == afterUndo || v.consumer == afterCheck)
		return (v.in("?-?") || v.in("*/*.log")) && (v.kind == swapped || v.kind == stale) && (tooLong || v.got == otherRecords || v.got == uncut)
	},
	"Older starts": func(v violation) bool {
		recognized := v.kind == flipped || v.kind == reverted
		return v.in(startOffsetFile) && !recognized && (v.got == undeleted || v.kind == stale && v.got == lacksRecords)
	},
	"Wrong epochs": func(v violation) bool {
		return v.in("*/"+commitlog.EpochFile) && (v.consumer == afterCheck && v.got == refused || v.got == otherEpochs)
	},
	"Derived files": func(v violation) bool {
		ofProducers := v.got == otherProducers || v.got == otherAborts
		return ofProducers && (v.in("*/*.snapshot") || v.in("*/*.log") && v.consumer == afterUndo)
	},
	"Unread files": func(v violation) bool {
		return v.stop == byClose && v.consumer == secondStart && v.got == refused
	},
}

func TestExceptionsAreDocumented(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	check(t, "read", err, nil)
	for _, name := range slices.Concat(slices.Collect(maps.Keys(exceptions)), slices.Collect(maps.Keys(mayGoOffline)), []string{"An unrecorded removal", "An undone removal"}) {
		check(t, name, strings.Contains(string(doc), "- "+name+". "), true)
	}
}

// live makes the moves of a seed, and stops the node.
func live(t *testing.T, seed uint64) *life {
	l := newLife(t, seed, LifeTopic{Name: "t", ID: idT, Partitions: 2}, LifeTopic{Name: "u", ID: idU, Partitions: 1})
	l.stop = []stopKind{byKill, byPowerCut, byClose}[seed%3]
	l.begin()
	u := kafka.TopicPartition{Topic: "u"}
	for range 20 {
		l.append(u, 0)
	}
	l.deleteBelow(u, 19)
	l.former = killed(l.disk)
	l.pause(time.Millisecond)
	l.replaceTopic(u)
	for range 60 {
		l.move()
		l.earlier = append(l.earlier, killed(l.disk))
	}
	if seed%4 != 3 {
		l.pause(durableFloorSyncDelay)
	}
	l.end(l.stop)
	maps.DeleteFunc(l.logs, func(_ kafka.TopicPartition, a *acknowledged) bool { return len(a.values) == 0 }) // nothing was promised
	return l
}

// RunOneFault is TestOneFault for one seed. sample draws the harms.
func RunOneFault(t *testing.T, seed uint64, tools Tools, sample *rand.Rand) {
	l := live(t, seed)
	if err := tools.Format(l.disk, l.topics); err != nil {
		t.Fatal(err)
	}
	harms := l.harms()
	for _, kind := range []harmKind{reverted, unsaved} {
		harms = append(harms, harm{kind: kind, path: "d1/" + startOffsetFile})
	}
	l.try(harms[0], tools) // no harm
	for _, h := range Draw(sample, harms[1:], sampleSize(20, 60)) {
		l.try(h, tools)
	}
}

func (l *life) try(h harm, tools Tools) {
	harmed := killed(l.disk)
	switch h.kind {
	case flipped:
		rot(l.t, harmed, h.path, h.content[""])
	case unsaved:
		l.revert(harmed, "d1/"+startsFile)
		l.revert(harmed, h.path)
	case reverted:
		l.revert(harmed, h.path)
	default:
		l.put(harmed, h.path, h.content)
	}
	reports := func(err error) bool {
		if err != nil && h.kind == unharmed {
			l.t.Errorf("a report without harm: %v", err)
		}
		return err != nil
	}

	disk := killed(harmed)
	first := l.serve(disk)
	l.require(h, "a start", first, func(tp kafka.TopicPartition) bool { return first.logs[tp] == refused })
	if !reports(tools.Check(killed(harmed))) {
		l.require(h, afterCheck, first, nil)
	}
	disk = []*vfs.Mem{disk, first.killed}[(len(h.path)+len(h.kind))%2] // no dice, so that a sample repeats a row of the whole table
	second := l.serve(disk)
	l.require(h, secondStart, second, func(tp kafka.TopicPartition) bool { return second.logs[tp] == first.logs[tp] })
	if slices.Contains(slices.Collect(maps.Values(second.logs)), refused) {
		l.undo(disk, h)
		l.require(h, afterUndo, l.serve(disk), nil)
	}

	for name, transfer := range map[string]func(vfs.FS, string) error{"export": tools.Export, "import": tools.Import} {
		disk := killed(harmed)
		err := transfer(disk, "to")
		if err != nil && name == "import" && l.stop != byClose || reports(err) { // an import replays no journal
			continue
		}
		check(l.t, "remove the original", disk.RemoveAll("d1"), nil)
		check(l.t, "take the copy", disk.Rename("to", "d1"), nil)
		for tp := range l.logs { // Kafka does not compare batches with this file
			l.put(disk, path.Join("d1", tp.String(), commitlog.EpochFile), nil)
		}
		l.require(h, name, l.serve(disk), nil)
	}
}

// require fails for each log that is neither whole nor allowed to differ.
func (l *life) require(h harm, consumer string, s served, allowed func(kafka.TopicPartition) bool) {
	for tp, got := range s.logs {
		if got == whole || allowed != nil && allowed(tp) {
			continue
		}
		v := violation{h, l.stop, consumer, got, l.lengthens(h, tp)}
		ok := false
		for _, applies := range exceptions {
			ok = ok || applies(v)
		}
		if !ok {
			l.t.Errorf("%s, %s %s: %s gives %s of %s\n%s", l.stop, h.path, h.kind, consumer, got, tp, s.said)
		}
	}
}
