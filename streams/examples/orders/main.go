// Command orders makes a label of each order and its customer's address.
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
	if err := streams.Run(ctx, labels, streams.Config{ApplicationID: "orders"}); err != nil {
		log.Fatal(err)
	}
}
