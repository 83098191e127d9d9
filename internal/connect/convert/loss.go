package convert

import (
	"sync"

	"github.com/millrace-io/millrace/connect"
)

// undeclared is the cause whose finding is only a note, because the schema asks for the loss.
const undeclared = "undeclared"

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
		l.report(connect.Loss{Subject: topic, Cause: cause, Text: "Records of " + topic + " " + text, Expected: cause == undeclared})
	}
}
