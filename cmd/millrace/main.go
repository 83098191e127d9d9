// Old private authorities have issued certificates with negative serial numbers, which Java accepts. go.mod has the same setting
// for tests, but `go install MODULE@VERSION` ignores it there.
//go:debug x509negativeserial=1

// Command millrace is the whole platform in one binary: a node, the tools for people, and Kafka's own
// scripts under their own names.
package main

import (
	"os"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/system/cgroup"
)

func main() {
	stop := cgroup.LimitHeap(os.DirFS("/"))
	code := cli.Main(os.Args, os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}
