package replication

import (
	"fmt"
	"math"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
)

// fakeEnds is a log.
type fakeEnds struct {
	start, end int64
	epochs     []EpochEnd // where each begins
}

func (l fakeEnds) StartOffset() int64 { return l.start }
func (l fakeEnds) EndOffset() int64   { return l.end }
func (l fakeEnds) LastEpoch() int32 {
	last, _ := l.endOf(math.MaxInt32)
	return last
}

func (l fakeEnds) EndOffsetForEpoch(epoch int32) (int32, int64, error) {
	found, end := l.endOf(epoch)
	return found, end, nil
}

func (l fakeEnds) endOf(epoch int32) (int32, int64) {
	found, end := int32(-1), int64(-1)
	for i, e := range l.epochs {
		if e.Epoch <= epoch {
			found, end = e.Epoch, l.end
			if i+1 < len(l.epochs) {
				end = l.epochs[i+1].Offset
			}
		}
	}
	return found, end
}

// at parses epoch@offset.
func (c command) at(text string) EpochEnd {
	epoch, offset, _ := strings.Cut(text, "@")
	return EpochEnd{int32(c.number(epoch)), c.number(offset)}
}

var stateNames = [...]string{Fetching: "fetching", VerifyingBasis: "verifying the basis", VerifyingBoundary: "verifying the seam"}

// basis parses [purged/clean/]epoch@offset.
func (c command) basis() (b CompactionBasis) {
	if !c.has("basis") {
		return b
	}
	parts := strings.Split(c.set["basis"], "/")
	at := c.at(parts[len(parts)-1])
	b.Epoch, b.Offset = at.Epoch, at.Offset
	if len(parts) == 3 {
		b.Purged, b.Clean = c.number(parts[0]), c.number(parts[1])
	}
	return b
}

// follow runs the commands about followers. A basis is purged/clean/epoch@offset.
//
//	log start=0 end=20 epochs=1@0,3@12 [basis=20/40/3@50] [copy] [undecided]   the log of a follower; a copy has a seam
//	follow epoch=4 [eligible | insync] [committed=18]        its leader's epoch, its standing and its watermark
//	told [error=CODE | diverging=3@15 | records] [start=0]   what the leader answers, and what the follower does
//	     [seam=absent | agrees | reaches | differs] [at=18] [basis=…] [yields]
//	compare asked=3@20 end=3@15 epoch=4 [start=0] [behind] [gap]   what a leader answers
func (c command) follow(f *Follower) string {
	switch c.words[0] {
	case "log":
		log := fakeEnds{start: c.given("start", 0), end: c.given("end", 0)}
		for s := range strings.SplitSeq(c.set["epochs"], ",") {
			log.epochs = append(log.epochs, c.at(s))
		}
		*f = Follower{Log: log, Epoch: log.LastEpoch(), Basis: c.basis(), BasisCheckPending: true, BoundaryCheckPending: c.has("copy"), OpenTransaction: c.has("undecided")}
	case "follow":
		f.Epoch, f.Membership, f.Committed = int32(c.given("epoch", 0)), Unelectable, c.given("committed", 0)
		if c.has("eligible") {
			f.Membership = Eligible
		}
		if c.has("insync") {
			f.Membership = InSync
		}
	case "told":
		return c.told(f)
	case "compare":
		asked := c.at(c.set["asked"])
		leader := LogComparison{
			Epoch: int32(c.given("epoch", 0)), Start: c.given("start", 0), End: c.at(c.set["end"]), Unelectable: c.has("behind"), InGap: c.has("gap"),
		}
		if at, diverges := leader.Diverges(FetchRequest{LastEpoch: asked.Epoch, End: asked.Offset}); diverges {
			return fmt.Sprintf("diverging=%d@%d", at.Epoch, at.Offset)
		}
		return "the logs agree"
	default:
		c.t.Fatalf("no such command: %q", c.words)
	}
	q := f.NextRequest()
	if q.State() != f.State() {
		c.t.Errorf("%q: the leader takes %+v for %s", c.words, q, stateNames[q.State()])
	}
	return fmt.Sprintf("%s: last epoch %d, start %d, end %d", stateNames[f.State()], q.LastEpoch, q.Start, q.End)
}

func (c command) told(f *Follower) string {
	seams := map[string]BoundaryResult{"absent": BoundaryAbsent, "agrees": BoundaryMatches, "reaches": BoundaryOverlaps, "differs": BoundaryDiffers}
	a := FetchResponse{
		Offset: f.NextRequest().End, Diverging: EpochEnd{-1, -1}, Start: c.given("start", 0), HasRecords: c.has("records"),
		Boundary: seams[c.set["seam"]], BoundaryOffset: c.given("at", 0), Basis: c.basis(),
	}
	if c.has("yields") {
		a.Hint = LeaderYields
	}
	if c.has("diverging") {
		a.Diverging = c.at(c.set["diverging"])
	}
	for _, code := range []kafka.ErrorCode{kafka.OffsetOutOfRange, kafka.FencedLeaderEpoch, kafka.NotLeaderOrFollower} {
		if code.Error() == c.set["error"] {
			a.Err = code
		}
	}
	do := f.HandleResponse(&a)
	if do.Step == StepRequestNewLeader {
		return fmt.Sprintf("object: the leader lacks records from %d on", do.To)
	}
	said := [...]string{StepFetch: "fetch", StepAppend: "append", StepWait: "wait", StepTruncate: "truncate to", StepRestart: "restart at"}[do.Step]
	if do.Cause != NoCause {
		said += fmt.Sprintf(" %d: %s", do.To, do.Cause)
	}
	if b := f.Basis.MergedWith(f.Log, a.Basis); do.Step == StepAppend && b != f.Basis {
		said += fmt.Sprintf(" with the basis %d/%d/%d@%d", b.Purged, b.Clean, b.Epoch, b.Offset)
	}
	if do.Verified != Fetching {
		said += "; done " + stateNames[do.Verified]
	}
	if do.IsPrefixOfLeader {
		said += "; take the leader's watermark"
	}
	return said
}
