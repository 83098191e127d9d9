package backup

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// shownJSON is the output of `backup show --output json`.
type shownJSON struct {
	pointJSON
	Topics  []restore.Content `json:"topics"`
	Offsets []offsetJSON      `json:"offsets"`
	Missing []restore.Missing `json:"missing"`
	Notes   []string          `json:"notes"`
}

type offsetJSON struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	End       int64  `json:"end"`
}

func showCommand() *cobra.Command {
	var (
		out  command.OutputFlag
		when moment
		q    restore.Request
	)
	cmd := &cobra.Command{
		Use:   "show [LOCATION]",
		Short: "Show the topics and the offsets of a restore point",
		Long: `Show prints the size of each topic at a restore point, and the offsets of the groups. It needs no cluster. RECORDS counts
offsets, so it includes transaction markers and records that compaction has removed. It exits with 1 if records are missing.`,
		Example: `  millrace backup show
  millrace backup show --at -1h --topics 'shop\..*'`,
	}
	out.Flag(cmd, "text")
	when.flags(cmd)
	cmd.Flags().StringSliceVar(&q.Topics, "topics", nil, "the `TOPICS` to show, as names or regular expressions (default: all)")
	cmd.Flags().BoolVar(&q.SkipDamaged, "skip-damaged", false, skipDamagedHelp)
	return onStore(cmd, func(s store.Store) error {
		g, err := readPoint(cmd, s, when, q)
		if err != nil {
			return err
		}
		shown := shownOf(g)
		if out.JSON {
			err = command.PrintJSON(cmd.OutOrStdout(), shown)
		} else {
			shown.print(cmd.OutOrStdout())
		}
		if holes := g.View.Index.Holes; len(holes) > 0 {
			return format.Lacking(g.Point, holes)
		}
		return err
	})
}

func shownOf(g *restore.Reading) *shownJSON {
	missing, _ := g.Damage(everyTopic)
	s := &shownJSON{pointJSON{g.Point.Number, g.Point.Time, g.Point.Kind}, []restore.Content{}, []offsetJSON{},
		append([]restore.Missing{}, missing...), append([]string{}, g.Notes...)}
	partitions := map[string][]format.Partition{}
	for _, t := range g.View.Topics {
		s.Topics, partitions[t.Name] = append(s.Topics, restore.ContentOf(t.Topic, g.View.Index)), t.Partitions
	}
	for _, group := range g.View.Groups {
		for _, o := range group.Offsets {
			s.Offsets = append(s.Offsets, offsetJSON{group.Name, o.Topic, o.Partition, o.Offset, partitions[o.Topic][o.Partition].End})
		}
	}
	return s
}

func (s *shownJSON) print(w io.Writer) {
	fmt.Fprintf(w, "Point %s, %s.\n\n", format.Exactly(s.Time), s.Kind)
	topics := command.NewTable("TOPIC", "PARTITIONS", "RECORDS", "SIZE")
	for _, t := range s.Topics {
		topics.Add(t.Topic, t.Partitions, t.Offsets, command.Size(t.Bytes))
	}
	topics.Print(w)
	if len(s.Offsets) > 0 {
		groups := command.NewTable("GROUP", "TOPIC", "PARTITION", "OFFSET", "END")
		for _, o := range s.Offsets {
			groups.Add(command.Printable(o.Group), o.Topic, o.Partition, o.Offset, o.End)
		}
		fmt.Fprintln(w)
		groups.Print(w)
	}
	printMissing(w, s.Missing)
	printEach(w, "note:", s.Notes)
}
