package pipeline

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestDecoratedEventsHaveThePlaceOfTheirRecord(t *testing.T) {
	const basic = `{"topic":"web","consumer_group":"g","partition":3,"offset":7,"key":"k","timestamp":1781524800000`
	for mode, want := range map[string]string{"none": `"own"`, "basic": basic + "}", "extended": basic + `,"headers":{"trace":"007"}}`} {
		made := newTransform(t, map[string]string{"decorate.events": mode, "decorate.group": "g",
			"pipeline": `filter { mutate { copy => { "[@metadata][kafka]" => "kafka" } } }`})
		r := recordAt(7, connect.String(`{"@metadata": {"kafka": "own"}}`))
		r.Topic, r.Key = "renamed", connect.Bytes([]byte("k"))
		r.Mark = connect.NewMark(&connect.TopicPartition{Topic: "web", Partition: 3}, 7).WithTopic(&connect.MarkTopic{Origin: new("web~1")})
		r.Headers = []connect.Header{{Key: "trace", Value: connect.String("first")}, {Key: "trace", Value: connect.Bytes([]byte("007"))},
			{Key: "binary", Value: connect.Bytes([]byte{0xff})}, {Key: "null"}}
		if keep, err := made.Apply(r); !keep || err != nil {
			t.Fatal(keep, err)
		}
		kafka, _ := r.Value.Field("kafka")
		var got, wanted any
		err := errors.Join(json.Unmarshal(kafka.AppendJSON(nil), &got), json.Unmarshal([]byte(want), &wanted))
		if err != nil || !reflect.DeepEqual(got, wanted) {
			t.Errorf("%s: %s, want %s: %v", mode, kafka.AppendJSON(nil), want, err)
		}
	}
}
