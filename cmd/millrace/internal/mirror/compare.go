package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/mirror"
)

// compare returns the mismatches of the flows that could be measured. A flow that cannot be compared gets the error.
func compare(ctx context.Context, r *mirror.Runner, flows []mirror.Status) (all []mirror.Mismatch, err error) {
	for i, f := range flows {
		if f.Err != nil {
			continue
		}
		found, failed := r.Compare(ctx, f.Flow)
		all = append(all, found...)
		if failed != nil {
			flows[i].Err = failed
			err = errors.Join(err, fmt.Errorf("%s: %w", f.Flow, faults.Explain(failed)))
		}
	}
	return all, err
}

// probe returns for each flow why it may not be copying, or nil. It skips the flows that could not be measured.
func probe(ctx context.Context, r *mirror.Runner, flows []mirror.Status) []error {
	halts := make([]error, len(flows))
	var probing sync.WaitGroup
	for i, f := range flows {
		if f.Err == nil {
			probing.Go(func() { halts[i] = r.Probe(ctx, f) })
		}
	}
	probing.Wait()
	return halts
}

// timedOut reports whether a check has ended without a result, which is no evidence against a region.
func timedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, mirror.ErrThrottled)
}

func haltText(f mirror.Flow, err error) string {
	if errors.Is(err, mirror.ErrNotRunning) || errors.Is(err, mirror.ErrStalled) {
		return fmt.Sprintf("%s is %v", f, err)
	}
	return fmt.Sprintf("%s may not be running: %v", f, err)
}

func blocks(m mirror.Mismatch) bool { return m.Blocks }

// differences returns the mismatches that block because they were found, and not because a comparison has failed.
func differences(all []mirror.Mismatch) []mirror.Mismatch {
	return slices.DeleteFunc(slices.Clone(all), func(m mirror.Mismatch) bool { return !m.Blocks || m.Unknown })
}

// printMismatches prints every difference that blocks a failover, and the first notes of each flow and aspect.
func printMismatches(cmd *cobra.Command, all []mirror.Mismatch) {
	notes, unlisted := map[mirror.Mismatch]int{}, 0
	for _, m := range all {
		kind := mirror.Mismatch{Source: m.Source, Target: m.Target, Aspect: m.Aspect, Unknown: m.Unknown}
		switch {
		case m.Blocks && m.Unknown:
			cmd.PrintErrf("unknown: %s\n", m)
		case m.Blocks:
			cmd.PrintErrf("differs: %s\n", m)
		case notes[kind] < maxListed:
			notes[kind]++
			cmd.PrintErrf("note: %s\n", m)
		default:
			unlisted++
		}
	}
	if unlisted > 0 {
		cmd.PrintErrf("note: %d more; `millrace mirror status --output json` lists all\n", unlisted)
	}
}

// verdict says whether clients could fail over to a region. Records that are on their way do not count: promote waits for them.
type verdict struct {
	Region  string   `json:"region"`
	Ready   bool     `json:"ready"`
	Reasons []string `json:"reasons"`
	Halted  []string `json:"halted"`  // the flows into the region that are not known to copy, each with the cause
	Unknown []string `json:"unknown"` // the aspects that could not be compared
	behind  int64
	noted   bool // clients may notice something that does not block
	refuted bool // Ready is false for another reason than a check without a result
}

func (v verdict) String() string {
	switch {
	case !v.Ready || len(v.Unknown) > 0:
		state := "unknown"
		if v.refuted {
			state = "not ready"
		}
		text := fmt.Sprintf("Failover to %s: %s", v.Region, state)
		if len(v.Reasons) > 0 {
			text += " (" + strings.Join(v.Reasons, ", ") + ")"
		}
		if len(v.Unknown) > 0 && !v.refuted {
			text += "; see the notes on " + strings.Join(v.Unknown, ", ")
		}
		return strings.Join(append([]string{text}, v.Halted...), ". The flow ") + "."
	case v.noted && v.behind == 0:
		return fmt.Sprintf("Failover to %s: ready, if the differences in the notes are intended.", v.Region)
	case v.behind > 0:
		return fmt.Sprintf("Failover to %s: ready once it has %s more.", v.Region, amount.Of(v.behind, "record"))
	}
	return fmt.Sprintf("Failover to %s: ready.", v.Region)
}

// verdicts returns one for each region that is the target of a flow. halts is the result of probe.
func verdicts(regions []string, flows []mirror.Status, halts []error, mismatches []mirror.Mismatch) []verdict {
	all := []verdict{}
	for _, region := range regions {
		if !slices.ContainsFunc(flows, func(f mirror.Status) bool { return f.Target == region }) {
			continue
		}
		v := verdict{Region: region, Ready: true, Reasons: []string{}, Halted: []string{}, Unknown: []string{}}
		for i, f := range flows {
			if f.Target == region {
				v.addFlow(f, halts[i])
			}
		}
		for _, m := range mismatches {
			if m.Target == region {
				v.addMismatch(m)
			}
		}
		all = append(all, v)
	}
	return all
}

func (v *verdict) addFlow(f mirror.Status, halt error) {
	v.behind += f.Records + f.Transactions.Records()
	if halt != nil {
		v.Halted = append(v.Halted, haltText(f.Flow, halt))
		v.refuted = v.refuted || !timedOut(halt)
	}
	if f.Err != nil || f.Doubt() != nil {
		v.Reasons = append(v.Reasons, f.Flow.String()+" cannot be checked")
		v.refuted = v.refuted || f.Away || !timedOut(f.Err)
	} else if f.Lost() > 0 {
		v.Reasons = append(v.Reasons, "records of "+f.Source+" are lost")
		v.refuted = true
	}
	v.Ready = v.Ready && len(v.Reasons)+len(v.Halted) == 0
}

func (v *verdict) addMismatch(m mirror.Mismatch) {
	v.Ready = v.Ready && !m.Blocks
	v.noted = v.noted || m.Aspect != mirror.AspectGroups
	switch reason := string(m.Aspect) + " differ"; {
	case m.Unknown && !slices.Contains(v.Unknown, string(m.Aspect)):
		v.Unknown = append(v.Unknown, string(m.Aspect))
	case !m.Unknown && m.Blocks && !slices.Contains(v.Reasons, reason):
		v.Reasons = append(v.Reasons, reason)
		v.refuted = true
	}
}
