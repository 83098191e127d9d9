package load

import (
	"bytes"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// fileEvents are the system calls with which a broker reads and writes files. /proc cannot tell them from those for sockets.
const fileEvents = "syscalls:sys_enter_pread*,syscalls:sys_enter_pwrite*,syscalls:sys_enter_sendfile*"

// countFileCalls has perf count the reads and writes of files that processes make in a time. That needs root.
func countFileCalls(pids []int, during time.Duration) (perSecond float64, err error) {
	var list []string
	for _, pid := range pids {
		list = append(list, strconv.Itoa(pid))
	}
	perf := exec.Command("perf", "stat", "-x,", "-e", fileEvents, "-p", strings.Join(list, ","), "--", "sleep", fmt.Sprint(during.Seconds()))
	out, err := perf.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("syscalls:")) {
		return 0, fmt.Errorf("-file-calls: perf has counted nothing (%v): %s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		count, event, _ := strings.Cut(line, ",")
		if !strings.Contains(event, "syscalls:") {
			continue
		}
		n, err := strconv.ParseFloat(count, 64)
		if err != nil {
			return 0, fmt.Errorf("-file-calls: perf prints %q", line)
		}
		perSecond += n / during.Seconds()
	}
	return perSecond, nil
}

// OnProduceBatchWritten implements kgo.HookProduceBatchWritten.
func (m *meter) OnProduceBatchWritten(kgo.BrokerMetadata, string, int32, kgo.ProduceBatchMetrics) {
	if m.running.Load() {
		m.batches.Add(1)
	}
}
