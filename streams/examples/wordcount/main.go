// Command wordcount counts the words of lines.
//
// docs/use/streams.md runs it with sample input.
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
	if err := streams.Run(ctx, wordCount, streams.Config{ApplicationID: "wordcount"}); err != nil {
		log.Fatal(err)
	}
}
