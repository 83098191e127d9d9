// Bench measures Millrace beside Apache Kafka: docs/reference/performance.md. Begin with BenchmarkComparison.
//
//	go run . load -h       put a load on any broker that speaks Kafka's protocol
package main

import (
	"fmt"
	"os"

	"github.com/millrace-io/millrace/bench/load"
)

func main() {
	if len(os.Args) < 2 || os.Args[1] != "load" {
		fmt.Fprintln(os.Stderr, "usage: bench load [flags]")
		os.Exit(2)
	}
	os.Exit(load.Main(os.Args[2:], os.Stdout, os.Stderr))
}
