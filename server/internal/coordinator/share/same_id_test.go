package share

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/coordinatortest"
)

// born is the generation of a copy.
const born = 1000

// A link copies a deleted topic back with its id. The copy has other records, and its leader epochs begin anew.
func TestACopyWithTheIDOfADeletedTopicHasNoOldState(t *testing.T) {
	id := kafka.TopicID{15: 2}
	remove, create := &wire.RemoveTopicRecord{TopicID: id}, &wire.TopicRecord{Name: "t", TopicID: id}
	for name, replace := range map[string]func(w *world){
		"in one delta": func(w *world) { w.apply(remove, create, coordinatortest.Copied(id, 0, born)) },
		"while the coordinator changes": func(w *world) {
			w.log = w.log.Next()
			w.apply(remove, create, coordinatortest.Copied(id, 0, born), coordinatortest.Led(kafka.TopicID{15: 1}, 0, 1))
		},
		"while the log takes no records": func(w *world) {
			w.run("refuse")
			w.apply(remove)
			w.apply(create, coordinatortest.Copied(id, 0, born))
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

// replaceByCopy deletes t, and creates a copy with its id.
func (w *world) replaceByCopy() kafka.TopicID {
	id := w.image.Topic("t").ID
	w.apply(&wire.RemoveTopicRecord{TopicID: id}, &wire.TopicRecord{Name: "t", TopicID: id}, coordinatortest.Copied(id, 0, born))
	return id
}

func TestANewCoordinatorKeepsTheStateOfACopy(t *testing.T) {
	w := newWorld(t, nil)
	w.replaceByCopy()
	w.run("init t/0 start=50")
	w.log = w.log.Next()
	w.apply(coordinatortest.Led(kafka.TopicID{15: 1}, 0, 1))
	if got := w.run("read t/0"); !strings.HasPrefix(got, "t/0 state epoch 0, start 50,") {
		t.Errorf("got %q, want the start 50", got)
	}
}

// codeOf returns the error with which the coordinator answers a request about a partition of the group g.
func codeOf[Q, A any](w *world, kind *Kind[Q, A], id kafka.TopicID, q Q) (code kafka.ErrorCode) {
	code = kafka.RequestTimedOut
	Serve(w.c, kind, "g", []Part[Q]{{id, q}}, func(answers []Part[A]) { _, code = kind.Outcome(&answers[0].Of) })
	return code
}

func TestARequestOfAnotherLifeIsRefused(t *testing.T) {
	w := newWorld(t, nil)
	id := w.replaceByCopy()
	for _, c := range []struct {
		stamp int64
		want  kafka.ErrorCode
	}{{born, kafka.None}, {0, kafka.None}, {1, kafka.UnknownTopicOrPartition}, {born + 1, kafka.CoordinatorNotAvailable}} {
		got := [...]kafka.ErrorCode{
			codeOf(w, Initialize, id, wire.InitializeShareGroupStateRequestPartitions{TopicStamp: c.stamp}),
			codeOf(w, Read, id, wire.ReadShareGroupStateRequestPartitions{TopicStamp: c.stamp}),
			codeOf(w, Write, id, wire.WriteShareGroupStateRequestPartitions{TopicStamp: c.stamp}),
		}
		if got != [...]kafka.ErrorCode{c.want, c.want, c.want} {
			t.Errorf("stamp %d: got %v, want %v", c.stamp, got, c.want)
		}
	}
}

func TestTheOldStateIsNotReadBeforeItsDeletion(t *testing.T) {
	w := newWorld(t, nil)
	w.run("init t/0 start=50")
	w.run("read t/0")
	w.run("refuse")
	w.replaceByCopy()
	w.run("accept")
	if got := w.run("read t/0"); strings.Contains(got, "start 50") {
		t.Error(got)
	}
}
