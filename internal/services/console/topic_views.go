package console

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// viewsTimeout bounds the question to the workers, for which a dialog waits.
const viewsTimeout = 3 * time.Second

// topicViews is the answer of GET /api/topics/T/views. It has a sentence for each view that reads or writes the topic.
type topicViews struct {
	OnDeletion []string `json:"onDeletion"`
	OnPurge    []string `json:"onPurge"`
}

func (t *topicViews) add(onDeletion, onPurge string) {
	t.OnDeletion, t.OnPurge = append(t.OnDeletion, onDeletion), append(t.OnPurge, onPurge)
}

// listTopicViews says what the deletion of a topic or of its records means for views. It only counts those that the user may not see.
func (c *Console) listTopicViews(r *call) (any, error) {
	topic, answer := r.PathValue("topic"), topicViews{[]string{}, []string{}}
	ctx, cancel := context.WithTimeout(r.ctx, viewsTimeout)
	defer cancel()
	var hidden int64
	for _, name := range slices.Sorted(maps.Keys(c.workers)) {
		all, err := fetchConnectors(ctx, c.workers[name])
		if err != nil {
			unknown := fmt.Sprintf("It is unknown whether views of the Connect cluster %s use %s, because it does not list its connectors.", name, topic)
			answer.add(unknown, unknown)
			continue
		}
		var configs []map[string]string
		for _, one := range all {
			configs = append(configs, one.Info.Config)
		}
		for _, d := range view.Dependents(topic, view.ParseAll(configs)) {
			if r.may(viewConnector, d.Name) {
				answer.add(d.OnDeletion(), d.OnTrim())
			} else {
				hidden++
			}
		}
	}
	if hidden > 0 {
		others := fmt.Sprintf("%s is used by %s that your user may not see.", topic, amount.Of(hidden, "view"))
		answer.add(others, others)
	}
	return answer, nil
}
