package cluster

import (
	"fmt"
	"io"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

func (s *Status) printHoles(w io.Writer) {
	if len(s.TierHoles) == 0 {
		return
	}
	fmt.Fprint(w, "\nMissing in object storage:\n")
	t := command.NewTable("TOPIC", ">PARTITION", ">FIRST OFFSET", ">LAST OFFSET")
	for _, h := range s.TierHoles[:min(len(s.TierHoles), shownPartitions)] {
		t.Add(h.Topic, h.Partition, h.From, h.To-1)
	}
	t.Print(w)
	if more := len(s.TierHoles) - shownPartitions; more > 0 {
		fmt.Fprintf(w, "and %d more; --output json has them all\n", more)
	}
	fmt.Fprint(w, "Consumers get an error for these offsets. Put the objects back; the leader finds them within a minute.\n")
}
