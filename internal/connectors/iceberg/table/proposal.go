package table

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
)

// Proposal is a snapshot that a writer tries to commit, perhaps many times. It knows whether the table may name the snapshot's files.
type Proposal struct {
	Branch    string
	Operation string // of the summary: "append" or "replace"

	snapshotID int64 // the same in all attempts, so that at most one of them lands
	landed     bool
	deleted    bool // its files are gone, so it must never land
	// changes is nil until a draft is complete. Without it: 1. a merge takes long to write its manifests, 2. an append gets in first,
	// 3. the next attempt takes as long, 4. the backlog grows, and no merge ever lands.
	changes *changes
	// attempts are the commits that were sent, and have not provably failed. Without them: 1. a commit lands, 2. its response is lost,
	// 3. the next owner of the partitions commits, 4. the offsets are at neither end of the batch, 5. its files are deleted from the table.
	attempts []attempt
}

type attempt struct {
	sequenceNumber int64
	manifestList   string
	refused        bool
}

// failed reports whether an attempt has certainly not landed, and never will. A refusal is not enough, because a proxy may have sent
// the request twice. The table must also show that the attempt's sequence number is unused, or belongs to another snapshot.
func (a attempt) failed(m *metadata.Table) bool {
	hasTakenItsPlace := func(s *metadata.Snapshot) bool {
		return s.SequenceNumber == a.sequenceNumber && s.ManifestList != a.manifestList
	}
	return a.refused && (m.LastSequenceNumber < a.sequenceNumber || slices.ContainsFunc(m.Snapshots, hasTakenItsPlace))
}

// settle learns from a version that was read after the attempts. A file that cannot be deleted only takes space.
func (t *Table) settle(ctx context.Context, p *Proposal, m *metadata.Table) {
	p.landed = p.landed || p.snapshotID != 0 && m.Snapshot(p.snapshotID) != nil
	p.attempts = slices.DeleteFunc(p.attempts, func(a attempt) bool {
		if a.failed(m) {
			_ = t.DeleteOwn(ctx, []string{a.manifestList})
		}
		return a.failed(m)
	})
}

// Commit commits a snapshot on the head of the proposal's branch. For each attempt, build gets a draft of the current head, and changes
// it or returns an error. After an error, Commit may be called again with the same proposal.
func (t *Table) Commit(ctx context.Context, p *Proposal, build func(*Draft) error) error {
	if p.snapshotID == 0 {
		p.snapshotID = 1 + rand.Int64N(math.MaxInt64)
	}
	var d *Draft
	plan := func(m *metadata.Table) (_ *metadata.Change, err error) {
		if t.settle(ctx, p, m); p.landed {
			return nil, nil
		}
		if d, err = t.newDraft(ctx, m, p); err != nil {
			return nil, err
		}
		if err = build(d); err == nil && p.deleted {
			err = errors.New("the files of the commit were discarded")
		}
		if err != nil {
			if !d.prepared {
				_ = t.DeleteOwn(ctx, d.locations())
			}
			return nil, err
		}
		p.changes = &d.changes
		return d.finish(ctx, p.Branch)
	}
	m, err := t.update(ctx, plan, func(err error) {
		p.landed = err == nil
		p.attempts = append(p.attempts, attempt{d.snapshot.SequenceNumber, d.snapshot.ManifestList, errors.Is(err, catalog.ErrRefused)})
	})
	if err != nil || d == nil {
		return err
	}
	for key := range d.properties {
		if m.Properties[key] == "" {
			return errDropsProperties(key)
		}
	}
	return nil
}

// Abandon ends a proposal. It deletes its manifests and these data files, unless a commit that names them has landed or may land.
func (t *Table) Abandon(ctx context.Context, p *Proposal, files []string) {
	if len(p.attempts) > 0 && !p.landed {
		if m, err := t.Refresh(ctx); err == nil {
			t.settle(ctx, p, m)
		}
	}
	if len(p.attempts) == 0 && !p.landed {
		p.deleted = true
		if p.changes != nil {
			files = append(p.changes.locations(), files...)
		}
		_ = t.DeleteOwn(ctx, files)
	}
}
