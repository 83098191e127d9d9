package view

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
	"github.com/millrace-io/millrace/internal/sql/incremental"
)

// action is what a stored view does at its start. All but resume make a new generation of the state.
type action int

const (
	resume    action = iota // it loads the state, and goes on from the checkpoint
	begin                   // it has no state and no rows yet, and begins with the input that there is
	recompute               // it reads all input that is left, and compares the result with its topic
	freeze                  // likewise, but the rows of the windows before Rebuild.Since stay as they are
	replay                  // an appending view computes its state again up to the checkpoint, and writes nothing for that
	proceed                 // an appending view goes on from the checkpoint with an empty state
	rewind                  // an appending view goes on from Rebuild.Since with an empty state
)

// situation is what the start of a stored view has found. The errors are nil, or say what is the case.
type situation struct {
	view    string
	appends bool
	request Rebuild // zero unless one is pending

	hasState bool // a checkpoint with a generation
	hasRows  bool // the topic has rows, which matters only without a state
	lost     bool // some are those of a stored view

	sameQuery, sameOperators bool
	stateless                bool // the present query stores no operator
	hasStream                bool
	closed                   bool // the state lacks the rows of closed windows

	inputDiffers, outputDiffers error
	expired                     error // input that the view has counted was deleted
}

// decide gives up no row that cannot be computed again, unless the request says so.
func (s situation) decide() (action, error) {
	asked := s.request.id != 0 && len(s.request.Forget) == 0
	keeps := s.hasState && s.sameOperators && (s.sameQuery || s.appends || !s.closed)
	switch {
	case !s.request.Since.IsZero() && s.appends:
		return rewind, nil
	case !s.request.Since.IsZero() && s.outputDiffers != nil && s.inputDiffers == nil && s.hasState && !s.closed:
		return 0, fmt.Errorf("%w, so --since would keep other rows than those of the view's state. First run `millrace view rebuild %s` "+
			"without flags, which writes these again", s.outputDiffers, s.view)
	case !s.request.Since.IsZero():
		return freeze, nil
	case s.request.Discard && s.appends && s.hasState:
		return proceed, nil
	case s.request.Discard && s.appends, !s.hasState && !s.hasRows, !s.hasState && s.appends && !s.lost:
		return begin, nil
	case s.request.Discard:
		return recompute, nil
	case s.inputDiffers != nil:
		return 0, s.refuse("%w. Restore that input, or ", s.inputDiffers)
	case s.lost && (!asked || s.hasStream): // a log that begins at offset 0 may be a mirror's, which lacks earlier records
		return 0, s.errLost()
	case s.outputDiffers != nil && !asked:
		return 0, fmt.Errorf("%w, as after a restore or a failover that has returned them to different moments. Restore both from one point, "+
			"or let `millrace view rebuild %s` accept the topic", s.outputDiffers, s.view)
	case keeps && !asked:
		return resume, nil
	case s.appends && s.stateless:
		return proceed, nil
	case s.expired == nil && s.appends:
		return replay, nil
	case s.expired == nil:
		return recompute, nil
	case keeps && s.outputDiffers != nil && (s.appends || !s.closed): // the state has all rows
		return resume, nil
	case s.hasState && !s.sameQuery:
		return 0, fmt.Errorf("the changed query needs a new state, but %w. Keep the query, or apply it with `millrace view rebuild %s -f FILE` and "+
			"either --since TIME, which keeps the rows of earlier windows, or --discard, which gives up what the deleted records have added", s.expired, s.view)
	case s.hasState && !s.sameOperators:
		return 0, s.refuse("the types of the query's sources have changed, so it needs a new state, but %w. "+
			"Give the sources their former types, or ", s.expired)
	}
	return 0, s.refuse("the view's rows cannot be computed again, because %w. Leave the view as it was, or ", s.expired)
}

func (s situation) refuse(format string, cause error) error {
	return fmt.Errorf(format+"run `millrace view rebuild %s` with --since TIME, which keeps the rows from before that time, or with --discard, "+
		"which begins again with the input that is left", cause, s.view)
}

func (s situation) errLost() error {
	return fmt.Errorf("%s has the rows of a stored view, but %[1]s-state lacks their state. Restore that topic, or run `millrace view rebuild %[1]s`. "+
		"If the view reads a stream, add --since TIME, which keeps the rows from before that time, or --discard, which begins again with the "+
		"input that is left, and loses nothing if that is whole", s.view)
}

// hasState reports whether a checkpoint, which may be nil, has a generation.
func hasState(c *state.Checkpoint) bool { return c != nil && c.Generation > 0 }

// situationOf returns what a checkpoint, which may be nil, says about a prepared query. It leaves the positions unchecked.
func (v *View) situationOf(ctx context.Context, client *kgo.Client, p *prepared, old *state.Checkpoint, request Rebuild) (s situation, err error) {
	s = situation{view: v.Name, appends: v.Append, request: request, hasState: hasState(old), stateless: len(p.class.Operators) == 0}
	s.hasStream = slices.ContainsFunc(p.class.Inputs, func(in incremental.Input) bool { return in.Role == incremental.Stream })
	firsts := make(map[string]map[int32]state.Position) // by stream
	for i, in := range p.class.Inputs {
		if !s.hasState && !strings.Contains(inputName(p.class.Inputs, i), "#") {
			firsts[in.Topic] = nil
		}
	}
	if s.hasState {
		s.sameQuery, s.sameOperators, s.closed = old.Query == v.Query, slices.Equal(old.Operators, p.class.Operators), old.Closed
		for name, t := range old.Sources {
			if !strings.Contains(name, "#") {
				firsts[name] = t.Partitions
			}
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(firsts)) {
		if s.expired, err = expiredSince(ctx, client, topic, firsts[topic]); s.expired != nil || err != nil {
			break
		}
	}
	return s, err
}

// expiredSince says which records of a topic were deleted behind the first ones that a view has read. read is nil if those are unknown.
func expiredSince(ctx context.Context, client *kgo.Client, topic string, read map[int32]state.Position) (expired, _ error) {
	_, err := scan.Describe(ctx, client, topic)
	if missing, is := errors.AsType[*scan.Missing](err); is {
		return missing, nil
	}
	ranges, err := (&scan.Tail{Client: client, Topic: topic}).Ranges(ctx)
	for _, r := range ranges {
		if p, has := read[r.Partition]; (has || read == nil) && r.From > p.First {
			return fmt.Errorf("the records before offset %d of partition %d of %s were deleted", r.From, r.Partition, topic), nil
		}
	}
	return nil, err
}

// checkSince refuses a rebuild if deleted records of a stream may belong to the windows that it would compute again. counted has the positions
// of the checkpoint, and fits says that they are those of this log. Where the view knows nothing of the deleted records, and in another log
// such as a mirror's, a record that is left must be older than the time. If the state is lost, any log may be another.
func checkSince(ctx context.Context, in *input, counted map[int32]state.Position, fits, lost bool, since time.Time) error {
	sinceMs := since.UnixMilli()
	firsts, err := in.topic.Offsets(ctx, in.partitions(), sinceMs)
	if err != nil {
		return err
	}
	for _, partition := range in.partitions() {
		c, p := in.cursors[partition], counted[partition]
		hasOlder := firsts[partition] > c.start || firsts[partition] < 0 && c.end > c.start
		gone := p.Next // the counted records before it may be missing
		if fits {
			gone = min(gone, c.start)
		}
		if newest := p.Times.Before(gone); gone > p.First && newest >= sinceMs && newest != math.MaxInt64 && (fits || !hasOlder) {
			return fmt.Errorf("the records that partition %d of %s no longer has may be as new as %s; give --since a later time, or use --discard",
				partition, in.Topic, time.UnixMilli(newest).UTC().Format(time.RFC3339Nano))
		}
		isKnown := c.start == 0 && !lost || fits && (c.start <= p.First || p.Times.Before(c.start) < sinceMs)
		if !isKnown && !hasOlder && c.end > c.start { // no time would help with an empty log
			return fmt.Errorf("partition %d of %s has no record from before %s, so its deleted records may be newer; give --since a later time, "+
				"or use --discard", partition, in.Topic, since.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

// checkIdentity refuses the state of another view, and changes that no rebuild can make.
func (v *View) checkIdentity(c *state.Checkpoint) error {
	switch {
	case c == nil:
		return nil
	case c.View != v.Name:
		return fmt.Errorf("the topic %s has the state of the view %s; give this view another name", v.StateTopic(), c.View)
	case c.Shards != v.shardCount():
		return fmt.Errorf("the state in %s has shards=%d, which cannot change; create a view with another name", v.StateTopic(), c.Shards)
	case c.Append != v.Append:
		return fmt.Errorf("the state in %s is that of a view with another kind of output; create a view with another name", v.StateTopic())
	}
	return nil
}

// pendingRebuild returns the request that a checkpoint, which may be nil, has not carried out yet, or the zero value.
func pendingRebuild(request Rebuild, c *state.Checkpoint) Rebuild {
	if c != nil && c.Rebuilt >= request.id {
		return Rebuild{}
	}
	return request
}

// typesAfter returns the types of plain JSON with which a stored view starts. Only a rebuild infers them again, because the state has them.
func (v *View) typesAfter(c *state.Checkpoint, request Rebuild) *inference {
	types := v.inferenceAfter(nil)
	if hasState(c) && (request.id == 0 || len(request.Forget) > 0 || c.Query == v.Query) {
		if old := parseInference(string(c.Types)); old != nil {
			types.Topics = old.clone().Topics
		}
	}
	return types
}
