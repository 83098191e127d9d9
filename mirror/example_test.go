package mirror_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/mirror"
)

// A program mirrors what a file of MirrorMaker 2 says.
func ExampleRunner() {
	properties, err := worker.ReadFile("mm2.properties")
	if err != nil {
		log.Fatal(err)
	}
	layout, err := mirror.Parse(properties)
	if err != nil {
		log.Fatal(err)
	}
	// Without Log the mirror is silent, and without Report `millrace doctor` does not see its findings.
	runner := &mirror.Runner{Layout: layout, Log: slog.Default(), Report: true}
	log.Fatal(runner.Run(context.Background()))
}

func ExampleParse() {
	layout, err := mirror.Parse(map[string]string{
		"clusters":               "east, west",
		"east.bootstrap.servers": "east.example.com:9092",
		"west.bootstrap.servers": "west.example.com:9092",
		"east->west.enabled":     "true",
		"east->west.topics":      "orders",
	})
	if err != nil {
		log.Fatal(err)
	}
	flows, err := layout.Flows()
	if err != nil {
		log.Fatal(err)
	}
	for _, flow := range flows {
		fmt.Println("from", flow.Source, "to", flow.Target)
	}
	// Output: from east to west
}
