// Package unordered detects records that overwrite each other in a sink's target although Kafka does not keep their order.
package unordered

import (
	"errors"
	"fmt"

	"github.com/millrace-io/millrace/connect"
)

// Guard applies behavior.on.unordered.ids for one task.
type Guard struct {
	Task     *connect.SinkContext
	Behavior string // ignore, warn or fail
}

// Check takes a record that replaces, changes or deletes a document. Producers spread records without a key over all partitions, so two
// records for one document can arrive in either order. A record outside partition 0 proves that there are several, also if they were
// added later.
func (g *Guard) Check(r *connect.SinkRecord) error {
	tp := r.Mark.TopicPartition()
	if g.Behavior == "ignore" || tp.Partition == 0 || !r.Key.IsNull() {
		return nil
	}
	text := fmt.Sprintf("the topic %s has several partitions, and records that change a document but have no key, so an old version of a document "+
		"can overwrite a newer one; use a topic with one partition, give the records keys, or set behavior.on.unordered.ids=ignore "+
		"if the order does not matter", tp.Topic)
	if g.Behavior == "fail" {
		return errors.New(text)
	}
	// Verdict: exception: Failing would stop the pipelines whose ids only remove duplicates.
	g.Task.Log.Warn(text)
	g.Task.Report(connect.Report{Findings: []string{"Documents may be stale: " + text + "."}})
	g.Behavior = "ignore" // the finding lasts as long as the task
	return nil
}
