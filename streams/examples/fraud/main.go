// Command fraud finds cards with many payments and a high sum without a pause of ten minutes.
//
// docs/use/streams-examples.md runs it with sample input.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/millrace-io/millrace/streams"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := streams.Run(ctx, fraud, streams.Config{ApplicationID: "fraud"}); err != nil {
		log.Fatal(err)
	}
}
