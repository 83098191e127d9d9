package textfile

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Offsets reads the offsets of groups from the CSV of a reset: topic,partition,offset where one group is named, otherwise
// group,topic,partition,offset. The latter does for one group as well.
func Offsets(text string, groups []string) (map[string]offsets.Map, error) {
	plans := make(map[string]offsets.Map)
	rows, err := Rows(text, 3, "group", "topic", "partition", "offset")
	if err != nil {
		return nil, err
	}
	short := len(groups) == 1 && len(rows) > 0 && len(rows[0].Cells) == 3
	for _, row := range rows {
		group, cells := "", row.Cells
		switch {
		case short && len(cells) == 3:
			group = groups[0]
		case !short && len(cells) == 4:
			group, cells = cells[0], cells[1:]
		default:
			return nil, fmt.Errorf("line %d has %d fields; it is topic,partition,offset for one --group, and group,topic,partition,offset for several", row.Line, len(cells))
		}
		partition, err := strconv.ParseInt(strings.TrimSuffix(cells[1], ".0"), 10, 32) // pandas writes a column with gaps as floats
		if err != nil {
			return nil, fmt.Errorf("the partition in line %d is %q, which is not a number", row.Line, cells[1])
		}
		offset, err := strconv.ParseInt(strings.TrimSuffix(cells[2], ".0"), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("the offset in line %d is %q, which is not a number", row.Line, cells[2])
		}
		if plans[group] == nil {
			plans[group] = make(offsets.Map)
		}
		// Of two lines for a partition the last one holds, as with Kafka's tool.
		plans[group][kafka.TopicPartition{Topic: cells[0], Partition: int32(partition)}] = offset
	}
	return plans, nil
}
