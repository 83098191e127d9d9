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

// probe returns for each flow why it may not be copying, or "". It skips the flows that could not be measured.
func probe(ctx context.Context, r *mirror.Runner, flows []mirror.Status) []string {
	halts := make([]string, len(flows))
	var probing sync.WaitGroup
	for i, f := range flows {
		if f.Err == nil {
			probing.Go(func() { halts[i] = haltText(f.Flow, r.Probe(ctx, f)) })
		}
	}
	probing.Wait()
	return halts
}

func haltText(f mirror.Flow, err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, mirror.ErrNotRunning), errors.Is(err, mirror.ErrStalled):
		return fmt.Sprintf("%s is %v", f, err)
	}
	return fmt.Sprintf("%s may not be running: %v", f, err)
}

func blocking(all []mirror.Mismatch) []mirror.Mismatch {
	return slices.DeleteFunc(slices.Clone(all), func(m mirror.Mismatch) bool { return !m.Blocks })
}

// printMismatches prints every difference that blocks a failover, and the first notes of each flow and aspect.
func printMismatches(cmd *cobra.Command, all []mirror.Mismatch) {
	notes, unlisted := map[mirror.Mismatch]int{}, 0
	for _, m := range all {
		kind := mirror.Mismatch{Source: m.Source, Target: m.Target, Aspect: m.Aspect, Unknown: m.Unknown}
		switch {
		case m.Blocks:
			cmd.PrintErrf("differs: %s\n", m)
		case notes[kind] < listedMost:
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
}

func (v verdict) String() string {
	switch {
	case !v.Ready:
		text := fmt.Sprintf("Failover to %s: not ready", v.Region)
		if len(v.Reasons) > 0 {
			text += " (" + strings.Join(v.Reasons, ", ") + ")"
		}
		return strings.Join(append([]string{text}, v.Halted...), ". The flow ") + "."
	case len(v.Unknown) > 0:
		return fmt.Sprintf("Failover to %s: unknown; see the notes on %s.", v.Region, strings.Join(v.Unknown, ", "))
	case v.noted && v.behind == 0:
		return fmt.Sprintf("Failover to %s: ready, if the differences in the notes are intended.", v.Region)
	case v.behind > 0:
		return fmt.Sprintf("Failover to %s: ready once it has %s more.", v.Region, amount.Of(v.behind, "record"))
	}
	return fmt.Sprintf("Failover to %s: ready.", v.Region)
}

func verdicts(regions []string, flows []mirror.Status, halts []string, mismatches []mirror.Mismatch) []verdict {
	all := []verdict{}
	for _, region := range regions {
		v := verdict{Region: region, Reasons: []string{}, Halted: []string{}, Unknown: []string{}}
		for i, halt := range halts {
			if halt != "" && flows[i].Target == region {
				v.Halted = append(v.Halted, halt)
			}
		}
		into := slices.DeleteFunc(slices.Clone(flows), func(f mirror.Status) bool { return f.Target != region })
		for _, f := range into {
			v.behind += f.Records
			if f.Err != nil || f.Doubt() != nil {
				v.Reasons = append(v.Reasons, f.Flow.String()+" cannot be checked")
			} else if f.Lost() > 0 {
				v.Reasons = append(v.Reasons, "records of "+f.Source+" are lost")
			}
		}
		for _, m := range blocking(mismatches) {
			if reason := string(m.Aspect) + " differ"; m.Target == region && !slices.Contains(v.Reasons, reason) {
				v.Reasons = append(v.Reasons, reason)
			}
		}
		for _, m := range mismatches {
			if m.Unknown && m.Target == region && !slices.Contains(v.Unknown, string(m.Aspect)) {
				v.Unknown = append(v.Unknown, string(m.Aspect))
			}
		}
		v.noted = slices.ContainsFunc(mismatches, func(m mirror.Mismatch) bool { return m.Target == region && m.Aspect != mirror.AspectGroups })
		v.Ready = len(v.Reasons) == 0 && len(v.Halted) == 0
		if len(into) > 0 {
			all = append(all, v)
		}
	}
	return all
}
