package client_test

import (
	"context"
	"fmt"
	"log"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/client"
	"github.com/millrace-io/millrace/streams"
)

// A program takes its producer from a properties file.
func Example() {
	properties, err := client.Load("testdata/orders.properties")
	if err != nil {
		log.Fatal(err)
	}
	options, err := client.Producer(properties)
	if err != nil {
		log.Fatal(err)
	}
	producer, err := client.New(options...) // connects when it is used
	if err != nil {
		log.Fatal(err)
	}
	defer producer.Close()
	fmt.Println(producer.OptValue(kgo.ClientID), producer.OptValue(kgo.SeedBrokers), producer.OptValue(kgo.ProducerLinger))
	// Output: orders [kafka1:9092 kafka2:9092] 20ms
}

// A consumer is a member of the group that group.id names.
func ExampleConsumer() {
	options, err := client.Consumer(map[string]string{"bootstrap.servers": "kafka1:9092", "group.id": "billing", "auto.offset.reset": "earliest"})
	if err != nil {
		log.Fatal(err)
	}
	consumer, err := client.New(append(options, kgo.ConsumeTopics("orders"))...)
	if err != nil {
		log.Fatal(err)
	}
	defer consumer.Close()
	for r := range consumer.PollFetches(context.Background()).RecordsAll() {
		fmt.Println(string(r.Value))
	}
}

// An application of package streams takes its connection from a properties file.
func ExampleOptions() {
	properties, err := client.Load("testdata/orders.properties")
	if err != nil {
		log.Fatal(err)
	}
	options, err := client.Options(properties)
	if err != nil {
		log.Fatal(err)
	}
	shout := func(b *streams.Builder) {
		streams.MapValues(streams.StreamFrom[string, string](b, "orders"), strings.ToUpper).To("loud-orders")
	}
	log.Fatal(streams.Run(context.Background(), shout, streams.Config{ApplicationID: "shout", Client: options}))
}
