package connect_test

import (
	"context"
	"fmt"
	"log"

	"github.com/millrace-io/millrace/connect"
)

type printTask struct{ prefix string }

func (t printTask) Put(_ context.Context, records []connect.SinkRecord) error {
	for _, r := range records {
		if _, err := fmt.Println(t.prefix, r.Topic, r.Value.Text()); err != nil {
			return connect.Retry(err)
		}
	}
	return nil
}

// A sink declares its settings, and opens a task that receives batches of records.
func ExampleSink() {
	prefix := connect.Required[string]("prefix", "The text before each line.")
	sink := connect.Sink{
		Class:  "com.example.Print",
		Config: connect.ConfigDef{prefix},
		Open: func(_ context.Context, c connect.Config, _ *connect.SinkContext) (connect.SinkTask, error) {
			return printTask{prefix.Get(c)}, nil
		},
	}

	// A worker performs the following steps.
	config, err := sink.Config.Parse(map[string]string{"prefix": "received:"})
	if err != nil {
		log.Fatal(err)
	}
	task, err := sink.Open(context.Background(), config, nil)
	if err != nil {
		log.Fatal(err)
	}
	order := connect.StructOf("Order", connect.Field{Name: "id", Schema: connect.Int64Schema})
	record := connect.Record{Topic: "orders", Value: connect.Struct(order, connect.Int64Value(7))}
	if err := task.Put(context.Background(), []connect.SinkRecord{{Record: record}}); err != nil {
		log.Fatal(err)
	}
	// Output: received: orders {"id":7}
}
