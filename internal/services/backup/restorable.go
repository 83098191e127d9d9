package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// assessment is what the listings, the checks and a few reads say about a point. `status` prints it, and expiry decides by it.
type assessment struct {
	settings         *format.Settings // its own, the nearest, or nil
	faults, warnings []string
}

func (inv *inventory) assess(ctx context.Context, p *format.Point) (a assessment, _ error) {
	fault := func(text string, args ...any) {
		a.faults = append(a.faults, fmt.Sprintf("the %s point of %s ", p.Kind, format.Stamp(p.Time))+fmt.Sprintf(text, args...))
	}
	settings, loss, err := inv.SettingsNear(ctx, p)
	if err != nil {
		return a, err
	}
	a.settings = settings
	if loss != nil {
		fault("lacks the settings of all topics: %v", loss)
	}
	if inv.Lacks(p.Header) > 0 || p.LastShortTally(inv.packs) > 0 {
		fault("lacks objects; `millrace backup verify` names the topics")
	}
	var broken []string
	for _, c := range inv.checks {
		broken = append(broken, brokenTopics(p, c)...)
	}
	if len(broken) > 0 {
		slices.Sort(broken)
		fault("may need unreadable or damaged records of %s; `millrace backup verify` names the topics and times",
			kafka.SomeOf(slices.Compact(broken)))
	}
	switch _, err := inv.lastArchived(ctx, p.Header); {
	case format.Unavailable(err):
		fault("needs archived objects; thaw them, and end the lifecycle rule: %v", err)
	case err != nil:
		return a, err
	}
	packs := inv.packs[inv.firstPack(p.Needs):inv.firstPack(p.Number+1)]
	switch failures := inv.probe(ctx, packs); {
	case len(failures) == 0:
	case len(failures) == min(len(packs), packProbes):
		fault("needs an object that cannot be read: %v", failures[0])
	default:
		a.warnings = append(a.warnings, fmt.Sprintf("%v; `millrace backup verify --read-data 100%%` says what needs it", failures[0]))
	}
	return a, ctx.Err()
}

// firstPack returns the index of the first pack of a point or a later one.
func (inv *inventory) firstPack(point int64) int {
	return sort.Search(len(inv.packs), func(i int) bool { return inv.packs[i].Key >= format.PackPrefix(point) })
}

// packProbes is how many consecutive packs must be unreadable before all are assumed to be, as with a wrong bucket policy or a disabled key.
const packProbes = 2

// probe returns the errors of the first packs, up to one for which the store answers.
func (inv *inventory) probe(ctx context.Context, packs []store.Object) (failures []error) {
	for _, o := range packs[:min(len(packs), packProbes)] {
		err := format.Probe(ctx, inv.Store, o.Ref)
		if state := format.StateOf(err); state != format.Unreadable && state != format.Unknown {
			break
		}
		failures = append(failures, err)
	}
	return failures
}

// defect returns why a point may not be restorable, or nil.
func (inv *inventory) checkRestorable(ctx context.Context, number int64) (defect, _ error) {
	p, err := inv.Point(ctx, number)
	if format.Unavailable(err) {
		return err, nil
	} else if err != nil {
		return nil, err
	}
	a, err := inv.assess(ctx, p)
	if all := slices.Concat(a.faults, a.warnings); len(all) > 0 {
		defect = errors.New(all[0])
	}
	return defect, err
}
