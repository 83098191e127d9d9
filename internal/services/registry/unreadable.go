package registry

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/services/registry/state"
)

// Unreadable is a stored version that the registry cannot parse, usually because another registry has accepted it.
type Unreadable struct {
	Subject string
	Version int
	State   UnreadableState
	Cause   error
}

// UnreadableState says what is left to do about an unreadable version.
type UnreadableState int

const (
	// UnreadableActive is served, but fails each comparison with a new version until it is soft-deleted.
	UnreadableActive UnreadableState = iota
	// UnreadableDeleted is soft-deleted.
	UnreadableDeleted
	// UnreadableSkipped has a record that cannot be loaded, for example because another schema has its id. It can be neither served
	// nor deleted.
	UnreadableSkipped
	// UnreadableSuperseded is skipped too, but its subject has a later version.
	UnreadableSuperseded
)

func (u Unreadable) String() string { return fmt.Sprintf("%s version %d", u.Subject, u.Version) }

// Unreadable lists the versions of a started instance that cannot be parsed. Only the first call parses all of them.
func (r *Registry) Unreadable(ctx context.Context) ([]Unreadable, error) {
	return r.audited.check(ctx, r.now())
}

// UnreadableIn lists the versions in the schemas topic of any registry that an instance could not parse. It writes nothing.
func UnreadableIn(ctx context.Context, client *kgo.Client, topic string) ([]Unreadable, error) {
	machine := state.NewMachine()
	tail := scan.Tail{Client: client, Topic: topic, Isolation: scan.Uncommitted}
	err := tail.ReadNew(ctx, nil, func(record *kgo.Record) {
		if record.Partition == 0 { // an instance reads no other
			_ = machine.Apply(recordOf(record)) // the snapshot lists a version that is skipped
		}
	})
	if err != nil {
		return nil, err
	}
	return new(parseAudit).check(ctx, machine.Snapshot())
}

// parseAudit finds the unreadable versions of a series of snapshots. It bypasses the cache of parsed schemas, which it would fill with
// schemas that no client uses.
type parseAudit struct {
	mu       sync.Mutex
	snapshot *state.Snapshot // of the last complete check
	found    []Unreadable    // in it
	// readable has the versions that need not be parsed again. The others are parsed again after each change, because a missing reference
	// may have been registered.
	readable map[*state.Version]bool
}

func (a *parseAudit) check(ctx context.Context, s *state.Snapshot) ([]Unreadable, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s == a.snapshot {
		return a.found, nil
	}
	var found []Unreadable
	readable := make(map[*state.Version]bool, s.Len())
	for v := range s.All("") {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if !a.readable[v] {
			if err := parseStored(s, v); err != nil {
				u := Unreadable{v.Subject, v.Version, UnreadableActive, err}
				if v.Deleted {
					u.State = UnreadableDeleted
				}
				found = append(found, u)
				continue
			}
		}
		readable[v] = true
	}
	for skipped := range s.AllSkipped() {
		found = append(found, Unreadable{skipped.Subject, skipped.Version, stateOfSkipped(s, skipped), skipped.Cause})
	}
	a.snapshot, a.found, a.readable = s, found, readable
	return found, nil
}

func stateOfSkipped(s *state.Snapshot, skipped *state.Skipped) UnreadableState {
	if skipped.Deleted {
		return UnreadableDeleted
	}
	for v := range s.Versions(skipped.Subject) {
		if v.Version > skipped.Version {
			return UnreadableSuperseded
		}
	}
	return UnreadableSkipped
}

func parseStored(s *state.Snapshot, v *state.Version) error {
	sources, err := sourcesOf(s, v.Subject, &v.Schema)
	if err == nil {
		_, err = parseText(&v.Schema, sources, parseOptions{})
	}
	return err
}
