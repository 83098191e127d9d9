package connectors

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/system/redact"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// markKey marks the configuration of a connector whose offsets have not been copied completely. jdbcOffsets also puts it into offsets.
const markKey = "millrace.move"

// planning bounds the wait for the first task. A connector may have none.
const planning = 10 * time.Second

// Unfinished is the error of a move that has begun to change the workers. The same move continues it, and the opposite one undoes it.
type Unfinished struct{ error }

func (u Unfinished) Unwrap() error { return u.error }

// Run moves the connector. When it returns nil, the target has been told to run the connector, and the origin has a stopped copy.
// At no time do both run it. Two moves of one connector must not run at once.
func (m Move) Run(ctx context.Context) error {
	origin, target, err := m.copies(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(origin.awaitState(ctx), target.awaitState(ctx)); err != nil {
		return err
	}
	return redact.Error(m.decide(ctx, origin, target), redact.Secrets(m.config(origin))...)
}

// conflict returns why the states of the two copies forbid a move.
func (m Move) conflict(origin, target *deployment) error {
	there := target.Config != nil
	switch {
	case there && origin.status.Connector.Worker == target.status.Connector.Worker && origin.state() == target.state() &&
		maps.Equal(origin.Config, target.Config):
		return fmt.Errorf("%s and %s are workers of one group; a connector moves between two groups", m.From, m.To)
	case there && shortClass(target.class()) != shortClass(origin.class()):
		return fmt.Errorf("%s has another connector with the name %s, of the class %s", m.To, m.Name, target.class())
	case there && !target.stopped() && !origin.stopped():
		return fmt.Errorf("%s is %s on %s and %s on %s; stop the one that is out of date",
			m.Name, strings.ToLower(origin.state()), m.From, strings.ToLower(target.state()), m.To)
	case origin.stopped() && origin.marked() && (!there || target.marked()):
		return fmt.Errorf("%s on %s is the copy of an unfinished move, and its offsets may be missing", m.Name, m.From)
	case (origin.state() == "PAUSED" || origin.stopped() && !there) && !m.Resume:
		return fmt.Errorf("%s is %s, and the move would start it; --resume allows that", m.Name, strings.ToLower(origin.state()))
	}
	return nil
}

// decide continues the move from the row of the table in doc.go that the connector is in on the two clusters.
func (m Move) decide(ctx context.Context, origin, target *deployment) error {
	if err := m.conflict(origin, target); err != nil {
		return err
	}
	there := target.Config != nil
	switch {
	case origin.stopped() && origin.marked() && m.DryRun:
		m.Report(fmt.Sprintf("Would undo an unfinished move to %s, and resume %s on %s.", m.From, m.Name, m.To))
		return nil
	case origin.stopped() && origin.marked(): // even if the target seems to run: it may have been told to stop
		m.Report(fmt.Sprintf("An unfinished move to %s is undone: %s continues at its own offsets.", m.From, m.To))
		if err := m.resume(ctx, origin, target); err != nil {
			return err
		}
		return m.outcome(target)
	case there && !target.stopped():
		return m.movedAlready(target)
	}
	v, err := m.assess(ctx, origin, target)
	if err != nil {
		return err
	}
	if reasons := slices.Concat(v.Errors, v.Obstacles); len(reasons) > 0 {
		return fmt.Errorf("%s cannot move to %s:\n  %s", m.Name, m.To, strings.Join(reasons, "\n  "))
	}
	for _, text := range v.Warnings {
		m.Report("Warning: " + text)
	}
	var agreed *offsets
	if there && origin.stopped() && !target.marked() {
		have, err := m.agree(ctx, origin, target)
		if err != nil {
			return err
		}
		agreed = &have
	}
	if m.DryRun {
		m.Report(fmt.Sprintf("Would stop %s on %s, and run it with its offsets on %s.", m.Name, m.From, m.To))
		return nil
	}
	config := m.config(origin)
	maps.Copy(config, v.settings)
	if err := m.carry(ctx, origin, target, config, agreed); err != nil {
		return Unfinished{err}
	}
	if err := m.keepsTables(ctx, target, v.tables); err != nil {
		return err
	}
	return m.outcome(target)
}

func (m Move) movedAlready(target *deployment) error {
	for _, key := range slices.Sorted(maps.Keys(m.Changes)) {
		if target.Config[key] != m.Changes[key] {
			return fmt.Errorf("%s has moved already, with another value of %s; change it on %s", m.Name, key, m.To)
		}
	}
	if target.failed() {
		return m.outcome(target)
	}
	m.Report(fmt.Sprintf("%s has moved already: it is %s on %s.", m.Name, strings.ToLower(target.state()), m.To))
	return nil
}

// outcome reports how a target fares that has been started.
func (m Move) outcome(target *deployment) error {
	if target.failed() {
		return fmt.Errorf("%s has moved to %s and has failed there; its status says why. Repair it there, or move it back", m.Name, m.To)
	}
	m.Report(fmt.Sprintf("%s runs on %s. A stopped copy stays on %s.", m.Name, m.To, m.From))
	return nil
}

// agree returns the target's offsets, and an error if two stopped copies have different ones. Either may have run last.
func (m Move) agree(ctx context.Context, origin, target *deployment) (offsets, error) {
	wanted, have, err := m.settled(ctx, origin, target)
	if err != nil || have.equal(wanted) {
		return have, err
	}
	own, err := origin.offsets(ctx)
	if err != nil {
		return nil, err
	}
	// The origin's may be a copy of the target's, in a format that does not translate back to the same entries.
	if back, err := (Move{From: m.To, To: m.From}).translate(target, have); err == nil && own.equal(back) {
		return have, nil
	}
	return nil, fmt.Errorf("%s is stopped on both workers, at different offsets; resume the one that ran last, or delete the other", m.Name)
}

// carry does the steps 2 to 6. agreed is the result of agree, or nil.
func (m Move) carry(ctx context.Context, origin, target *deployment, config map[string]string, agreed *offsets) error {
	if origin.marked() { // a user has resumed the copy of an unfinished move, so its offsets are the true ones now
		own := maps.Clone(origin.Config)
		delete(own, markKey)
		if err := origin.configure(ctx, own); err != nil {
			return err
		}
	}
	if target.Config != nil {
		if err := target.stop(ctx); err != nil {
			return err
		}
	}
	marked := maps.Clone(config)
	marked[markKey] = "unfinished"
	if err := target.configure(ctx, marked); err != nil {
		return err
	}
	if err := target.await(ctx, "come to rest", func() (bool, error) { return target.stopped(), nil }); err != nil {
		return err
	}
	m.Report(fmt.Sprintf("Configured %s on %s, stopped.", m.Name, m.To))
	if err := m.stop(ctx, origin); err != nil {
		return err
	}
	m.Report(fmt.Sprintf("Stopped it on %s.", m.From))
	n, err := m.copyOffsets(ctx, origin, target, agreed)
	if err != nil {
		return err
	}
	m.Report(fmt.Sprintf("Both workers have the same offsets (partitions: %d).", n))
	if err := target.configure(ctx, config); err != nil {
		return err
	}
	return m.resume(ctx, origin, target)
}

func (m Move) stop(ctx context.Context, origin *deployment) error {
	if m.readsBinlog(origin) && m.To.java() {
		return m.stopForDebezium(ctx, origin)
	}
	return origin.stop(ctx)
}

// settled returns the offsets that the target needs and those that it has, once the origin's have stayed the same for m.Settle.
// Kafka's leader may drop the status of a task before another worker has ended it and stored its last offsets.
func (m Move) settled(ctx context.Context, origin, target *deployment) (wanted, have offsets, err error) {
	before, err := origin.offsets(ctx)
	if err != nil {
		return nil, nil, err
	}
	for deadline := time.Now().Add(requestTimeout + m.Settle); time.Now().Before(deadline); {
		if err := retry.Sleep(ctx, m.Settle); err != nil {
			return nil, nil, err
		}
		if have, err = target.offsets(ctx); err != nil {
			return nil, nil, err
		}
		after, err := origin.offsets(ctx)
		if err != nil {
			return nil, nil, err
		}
		if after.equal(before) {
			wanted, err = m.translate(origin, after)
			return wanted, have, err
		}
		before = after
	}
	return nil, nil, fmt.Errorf("the offsets of %s on %s keep changing, although it is stopped", m.Name, m.From)
}

// copyOffsets returns how many partitions have an offset. A sink needs no change, since both copies have one consumer group.
func (m Move) copyOffsets(ctx context.Context, origin, target *deployment, agreed *offsets) (int, error) {
	wanted, have, err := m.settled(ctx, origin, target)
	if err != nil || have.equal(wanted) {
		return len(wanted), err
	}
	if agreed != nil && !have.equal(*agreed) { // the target was just resumed, and its status lagged: it has gone further
		return len(have), nil
	}
	if err := target.call(ctx, "PATCH", "/offsets", map[string]offsets{"offsets": have.changesTo(wanted)}, nil); err != nil {
		return 0, err
	}
	return len(wanted), target.await(ctx, "taken the offsets", func() (bool, error) {
		have, err := target.offsets(ctx)
		return have.equal(wanted), err
	})
}

// resume starts the target, and watches its first tasks. The origin is stopped once more, because a user may have resumed it meanwhile.
func (m Move) resume(ctx context.Context, origin, target *deployment) error {
	if err := origin.stop(ctx); err != nil {
		return err
	}
	if err := target.resume(ctx); err != nil || target.failed() {
		return err
	}
	if err := retry.Sleep(ctx, m.Settle); err != nil { // a task may fail at its first record
		return err
	}
	return target.read(ctx)
}
