package convert

import (
	"sync"

	"github.com/millrace-io/millrace/connect"
)

// The causes whose findings are only notes.
const (
	undeclared     = "undeclared"      // the schema asks for the loss
	ambiguousIndex = "ambiguous index" // the records are right if their producer counts maps as the registered schema does
)

// lossReporter implements connect.Lossy for a converter. It reports each cause once for each topic.
type lossReporter struct {
	report func(connect.Loss)

	mu       sync.Mutex
	reported map[[2]string]bool
}

func (l *lossReporter) OnLoss(report func(connect.Loss)) {
	l.report, l.reported = report, map[[2]string]bool{}
}

func (l *lossReporter) lose(topic, cause, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if key := [2]string{topic, cause}; l.report != nil && !l.reported[key] {
		l.reported[key] = true
		isNote := cause == undeclared || cause == ambiguousIndex
		l.report(connect.Loss{Subject: topic, Cause: cause, Text: "Records of " + topic + " " + text, Expected: isNote})
	}
}
