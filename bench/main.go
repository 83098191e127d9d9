// Bench measures Millrace beside Apache Kafka and beside the least that a broker can cost: docs/reference/performance.md.
//
//	go run . load -h       put a load on any broker that speaks Kafka's protocol
//	go run . floor -h      a server that does only what every broker must do
package main

import (
	"fmt"
	"os"

	"github.com/millrace-io/millrace/bench/floor"
	"github.com/millrace-io/millrace/bench/load"
)

func main() {
	programs := map[string]func() int{
		"load":  func() int { return load.Main(os.Args[2:], os.Stdout, os.Stderr) },
		"floor": func() int { return floor.Main(os.Args[2:], os.Stderr) },
	}
	if len(os.Args) > 1 && programs[os.Args[1]] != nil {
		os.Exit(programs[os.Args[1]]())
	}
	fmt.Fprintln(os.Stderr, "usage: bench load|floor [flags]")
	os.Exit(2)
}
