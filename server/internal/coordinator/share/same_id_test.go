package share

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator/stage"
)

// A link copies a deleted topic back with its id. The copy has other records, and its leader epochs begin anew.
func TestACopyWithTheIDOfADeletedTopicHasNoOldState(t *testing.T) {
	id := kafka.TopicID{15: 2}
	remove, create := &wire.RemoveTopicRecord{TopicID: id}, &wire.TopicRecord{Name: "t", TopicID: id}
	for name, replace := range map[string]func(w *world){
		"in one delta": func(w *world) { w.apply(remove, create, stage.Led(id, 0, 0)) },
		"while the log takes no records": func(w *world) {
			w.run("refuse")
			w.apply(remove)
			w.apply(create, stage.Led(id, 0, 0))
			w.run("accept")
			w.run("advance 1s")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			w.run("init t/0 u/0 state=3 start=50")
			w.run("read t/0 leader=7")
			replace(w)
			for command, want := range map[string]string{"read t/0": "t/0 state epoch 0, start -1,", "read u/0": "u/0 state epoch 3, start 50,"} {
				if got := w.run(command); !strings.HasPrefix(got, want) {
					t.Errorf("%s: got %q, want %q", command, got, want)
				}
			}
		})
	}
}

// The former coordinator has seen the deletion, and the state is the copy's.
func TestANewCoordinatorKeepsTheStateOfACopy(t *testing.T) {
	w, id := newWorld(t, nil), kafka.TopicID{15: 2}
	w.run("init t/0 start=50")
	w.log = w.log.Next()
	w.apply(&wire.RemoveTopicRecord{TopicID: id}, &wire.TopicRecord{Name: "t", TopicID: id}, stage.Led(id, 0, 0),
		stage.Led(kafka.TopicID{15: 1}, 0, 1))
	if got := w.run("read t/0"); !strings.HasPrefix(got, "t/0 state epoch 0, start 50,") {
		t.Errorf("got %q, want the start 50", got)
	}
}
