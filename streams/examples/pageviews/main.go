// Command pageviews counts page views by region, in windows of five minutes.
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
	if err := streams.Run(ctx, viewsByRegion, streams.Config{ApplicationID: "pageviews"}); err != nil {
		log.Fatal(err)
	}
}
