package convert

import (
	"sync"

	"github.com/millrace-io/millrace/connect"
)

// undeclared is the cause of a loss that the schema asks for.
const undeclared = "undeclared"

// lossReporter implements connect.Lossy for a converter with one kind of loss, which it reports once for each topic.
type lossReporter struct {
	report func(connect.Loss)

	mu       sync.Mutex
	reported map[string]bool
}

func (l *lossReporter) OnLoss(report func(connect.Loss)) {
	l.report, l.reported = report, map[string]bool{}
}

func (l *lossReporter) lose(topic, cause, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.report != nil && !l.reported[topic] {
		l.reported[topic] = true
		l.report(connect.Loss{Subject: topic, Cause: cause, Text: "Records of " + topic + " " + text, Expected: cause == undeclared})
	}
}
