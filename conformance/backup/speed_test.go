package backup_test

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
)

// BenchmarkBesideALink copies 1 GiB by a link, into a backup, and out of it. An iteration does each once, so that all three meet the
// same load of the machine. It reports medians. Times include the start of the command, and the CPU is that of all processes.
func BenchmarkBesideALink(b *testing.B) {
	data := bulk{1, 1 << 30}
	source, figures := data.source(b), map[string][]float64{}
	measure := func(name string, copyTo func(*node.Node) (cpu time.Duration, mib int)) {
		target := node.Start(b, small)
		millrace(b, "", "topic list -b "+target.Addr) // waits for the start
		began, before := time.Now(), cpuOf(source.Process)+cpuOf(target.Process)
		own, mib := copyTo(target)
		took, cpu := time.Since(began), own+cpuOf(source.Process)+cpuOf(target.Process)-before
		b.Logf("%s: %v, %v of CPU; the command has %v of that, and %d MiB", name, took, cpu, own, mib)
		figures[name+"-MB/s"] = append(figures[name+"-MB/s"], float64(data.bytes)/1e6/took.Seconds())
		figures[name+"-CPU-s/GB"] = append(figures[name+"-CPU-s/GB"], cpu.Seconds()*1e9/float64(data.bytes))
		target.Kill()
		check(os.RemoveAll(target.Dir))
	}
	for dir := b.TempDir(); b.Loop(); check(os.RemoveAll(dir)) {
		measure("link", func(target *node.Node) (time.Duration, int) {
			cpu, mib := metered(b, "link create l --topics .* --from "+source.Addr+" -b "+target.Addr)
			data.await(b, target, data.records())
			return cpu, mib
		})
		measure("backup", func(*node.Node) (time.Duration, int) { return metered(b, "backup run --once "+dir+" -b "+source.Addr) })
		measure("restore", func(target *node.Node) (time.Duration, int) {
			return metered(b, "backup restore --from "+dir+" -b "+target.Addr)
		})
	}
	for unit, all := range figures {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], unit)
	}
}
