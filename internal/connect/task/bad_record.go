package task

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/shellword"
)

// toleranceExceeded has Kafka's words, which people search for.
const toleranceExceeded = "Tolerance exceeded in error handler"

// badRecordError fails a sink task. All workers see its text in the task's status, from which BadRecordIn reads the position.
func (s *Spec) badRecordError(m connect.Mark, cause error) error {
	tp := m.TopicPartition()
	return fmt.Errorf("%s at topic %s, partition %d, offset %d: %w. If only this record is at fault, run `millrace connect skip %s`",
		toleranceExceeded, tp.Topic, tp.Partition, m.Offset(), cause, shellword.Quote(s.Connector))
}

var badRecordPosition = regexp.MustCompile(`^ at topic ([\w.-]+), partition (\d{1,9}), offset (\d{1,18}): `)

// BadRecordIn returns the record that has failed a task with this trace, or the zero mark.
func BadRecordIn(trace string) connect.Mark {
	_, rest, _ := strings.Cut(trace, toleranceExceeded) // only the first counts, because the cause may quote a record
	match := badRecordPosition.FindStringSubmatch(rest)
	if match == nil {
		return connect.Mark{}
	}
	partition, _ := strconv.ParseInt(match[2], 10, 32) // the expression limits the digits
	offset, _ := strconv.ParseInt(match[3], 10, 64)
	return connect.NewMark(&connect.TopicPartition{Topic: match[1], Partition: int32(partition)}, offset)
}
