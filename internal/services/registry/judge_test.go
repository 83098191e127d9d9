package registry_test

import (
	"context"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/kafkatest"
)

// While a schema is judged, other changes are written. What they have changed for the schema is judged again.
func TestWritesDoNotWaitForJudgements(t *testing.T) {
	t.Parallel()
	i := start(t, kafkatest.Start(t), nil)
	i.registered(t, "first", body(0))
	judgements := 0
	if err := i.RegisterJudged(t.Context(), "s", "F1", func() {
		if judgements++; judgements == 1 {
			i.registered(t, "elsewhere", body(2))
		}
	}); err != nil || judgements != 1 {
		t.Errorf("a schema was judged %d times beside a change of another subject: %v", judgements, err)
	}
	judgements = 0
	err := i.RegisterJudged(t.Context(), "new", "F3", func() {
		if judgements++; judgements == 1 {
			i.registered(t, "new", body(4))
		}
	})
	if err == nil || !strings.Contains(err.Error(), "incompatible with an earlier schema") || judgements != 2 {
		t.Errorf("a schema was judged %d times beside a change of its subject: %v", judgements, err)
	}
	judgements = 0
	if err := i.RegisterJudged(t.Context(), "new", "F3", func() {
		if judgements++; judgements == 1 {
			if status, answer := i.do(t, "PUT", "/config/new", `{"compatibility":"NONE"}`); status != 200 {
				t.Error(status, answer)
			}
		}
	}); err != nil || judgements != 2 {
		t.Errorf("a schema was judged %d times beside a change of its subject's level: %v", judgements, err)
	}
}

// A judgement ends with its client, and writes nothing.
func TestJudgementsEndWithTheClient(t *testing.T) {
	t.Parallel()
	i := start(t, kafkatest.Start(t), nil)
	i.registered(t, "s", body(0))
	ctx, cancel := context.WithCancel(t.Context())
	if err := i.RegisterJudged(ctx, "other", "F1", cancel); err == nil || !strings.Contains(err.Error(), "the client has closed the request") {
		t.Errorf("error %v", err)
	}
	if _, subjects := i.do(t, "GET", "/subjects", ""); subjects != `["s"]` {
		t.Errorf("the subjects are %s", subjects)
	}
}
