package mirror_test

import (
	"context"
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
