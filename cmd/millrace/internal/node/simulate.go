package node

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/server/simulate"
)

func SimulateCommand() *cobra.Command {
	var out command.OutputFlag
	var o simulate.Options
	cmd := &cobra.Command{
		Use:   "simulate",
		Short: "Simulate crashes and network partitions, and check for data loss",
		Long: `Runs controllers and brokers through crashes, power failures, network partitions, flipped bits and delayed requests, in
memory and on a simulated clock. It opens no file and no port. The seed decides all that happens.

The last line is the hash of the transcript: the same seed gives the same hash. If an invariant is violated,
the command prints the last events and exits with 1.`,
		Example: `  millrace simulate --seed 7 --nodes 5
  millrace simulate --seed 1 --plant late-requests`,
		Args: command.Arguments(0, 0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("seed") {
				o.Seed = rand.Uint64N(1e9)
			}
			return runSimulation(cmd, o, out)
		},
	}
	cmd.Flags().Uint64Var(&o.Seed, "seed", 0, "the number that decides the run (default: a random one)")
	cmd.Flags().IntVar(&o.Nodes, "nodes", simulate.MinNodes, fmt.Sprintf("how many nodes, from %d to %d", simulate.MinNodes, simulate.MaxNodes))
	cmd.Flags().StringVar(&o.Bug, "plant", "", "inject a bug, to check that it is detected: "+strings.Join(simulate.Bugs(), " or "))
	out.Flag(cmd, "text")
	return cmd
}

// simulated is what `simulate --output json` prints.
type simulated struct {
	Seed       uint64   `json:"seed"`
	Parts      []string `json:"parts"`
	Hash       string   `json:"hash"`
	Violation  *string  `json:"violation"`
	LastEvents []string `json:"lastEvents,omitempty"`
}

func runSimulation(cmd *cobra.Command, o simulate.Options, out command.OutputFlag) error {
	switch {
	case o.Nodes < simulate.MinNodes || o.Nodes > simulate.MaxNodes:
		return command.Usagef("--nodes is a number from %d to %d, not %d", simulate.MinNodes, simulate.MaxNodes, o.Nodes)
	case o.Bug != "" && !slices.Contains(simulate.Bugs(), o.Bug):
		return command.Usagef("--plant is %s, not %q", strings.Join(simulate.Bugs(), " or "), o.Bug)
	}
	result, err := simulate.Run(o)
	if err != nil {
		return err
	}
	j := simulated{Seed: o.Seed, Parts: result.Parts, Hash: fmt.Sprintf("%016x", result.Hash)}
	var text strings.Builder
	fmt.Fprintf(&text, "Seed %d\n%s\n", o.Seed, strings.Join(result.Parts, "\n"))
	if v := result.Violation; v != nil {
		j.Violation, j.LastEvents = &v.What, v.Last
		fmt.Fprintf(&text, "\nThe last events:\n%s\n\nViolation at %.3f s: %s\n", strings.Join(v.Last, "\n"), v.At.Seconds(), v.What)
	} else {
		text.WriteString("All invariants held.\n")
	}
	if err := out.Print(cmd, j, text.String()+j.Hash+"\n"); err != nil {
		return err
	}
	if result.Violation != nil {
		return command.ExitCode(1)
	}
	return nil
}
