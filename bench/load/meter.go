package load

import (
	"fmt"
	"math/bits"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Figures are the result of a run. A GB is 1e9 bytes. MBps and every figure per GB count values, and with -raw the bytes of batches
// as they are sent.
type Figures struct {
	Seconds    float64  `json:"seconds"`
	MBps       float64  `json:"MBps"`
	RecordMBps float64  `json:"rec_MBps"` // uncompressed values
	RecordsPS  float64  `json:"records_per_s"`
	OpsPerS    float64  `json:"ops_per_s"` // raw: requests; otherwise records, or polls of a consumer
	P50        float64  `json:"p50_us"`
	P99        float64  `json:"p99_us"`
	P999       float64  `json:"p999_us"`
	Max        float64  `json:"max_us"`
	CPU        float64  `json:"broker_cpu_s_per_GB"`
	User       float64  `json:"broker_user_s_per_GB"`
	Cores      float64  `json:"broker_cores"`
	RSS        float64  `json:"broker_rss_MB"`
	Written    float64  `json:"broker_bytes_written_per_byte"` // to files, as the kernel counts them: in whole pages
	FileCalls  float64  `json:"broker_file_calls_per_batch,omitempty"`
	Client     float64  `json:"client_cpu_s_per_GB"`
	Device     DeviceIO `json:"device_per_s,omitzero"`
	Errors     int64    `json:"errors"`
	FirstError string   `json:"first_error,omitempty"`

	Intervals []Interval `json:"intervals,omitempty"`
}

// Interval has the latencies of the operations that were due in a part of the run.
type Interval struct {
	P99  float64 `json:"p99_us"`
	P999 float64 `json:"p999_us"`
}

func (f Figures) String() string {
	text := fmt.Sprintf("%.1f MB/s, %.0f records/s over %.1f s; latency p50 %.2f ms, p99 %.2f ms, p99.9 %.2f ms, max %.2f ms; client %.2f CPU s/GB\n",
		f.MBps, f.RecordsPS, f.Seconds, f.P50/1000, f.P99/1000, f.P999/1000, f.Max/1000, f.Client)
	if f.RSS > 0 {
		text += fmt.Sprintf("broker: %.2f CPU s/GB (%.2f in user mode), %.2f cores, %.0f MB resident\n", f.CPU, f.User, f.Cores, f.RSS)
	}
	if f.FileCalls > 0 {
		text += fmt.Sprintf("broker: %.2f reads and writes of files for each batch\n", f.FileCalls)
	}
	if d := f.Device; d != (DeviceIO{}) {
		text += fmt.Sprintf("each device: %.0f writes/s, %.1f MB/s written, %.1f MB/s read\n", d.Writes, d.WrittenMB, d.ReadMB)
	}
	for i, interval := range f.Intervals {
		text += fmt.Sprintf("interval %d: p99 %.2f ms, p99.9 %.2f ms\n", i+1, interval.P99/1000, interval.P999/1000)
	}
	return text
}

// meter counts what is acknowledged or read while it runs.
type meter struct {
	running           atomic.Bool
	began             time.Time
	took              time.Duration
	client, clientEnd time.Duration
	ops, records      atomic.Int64
	batches           atomic.Int64 // that franz-go has produced
	values, sent      atomic.Int64 // bytes
	latencies         histogram
	interval          time.Duration
	intervals         []histogram
	errors            atomic.Int64
	firstErrorOnce    sync.Once
	firstError        atomic.Pointer[string]
}

// maxIntervals bounds the memory of the histograms.
const maxIntervals = 10_000

// newMeter returns a meter that also has a histogram for each interval, unless that is 0.
func newMeter(duration, interval time.Duration) *meter {
	m := &meter{interval: interval}
	if interval > 0 {
		m.intervals = make([]histogram, duration/interval)
	}
	return m
}

func (m *meter) begin() {
	m.client, m.began = ownCPU(), time.Now()
	m.running.Store(true)
}

func (m *meter) end() {
	m.running.Store(false)
	m.took, m.clientEnd = time.Since(m.began), ownCPU()
}

// done counts one operation: its records, the bytes of their values, and the bytes that were sent.
func (m *meter) done(records, values, sent int, latency time.Duration) {
	if !m.running.Load() {
		return
	}
	m.ops.Add(1)
	m.records.Add(int64(records))
	m.values.Add(int64(values))
	m.sent.Add(int64(sent))
	if latency <= 0 {
		return
	}
	m.latencies.add(latency)
	if len(m.intervals) > 0 { // by the due time, because no operation ends in an interval that a stall fills
		due := time.Since(m.began) - latency
		m.intervals[min(max(0, int(due/m.interval)), len(m.intervals)-1)].add(latency)
	}
}

// failed counts an error, also outside the measured time.
func (m *meter) failed(err error) {
	m.errors.Add(1)
	m.firstErrorOnce.Do(func() {
		text := err.Error()
		m.firstError.Store(&text)
	})
}

func (m *meter) figures(before, after usage) Figures {
	seconds := m.took.Seconds()
	gigabytes := float64(m.sent.Load()) / 1e9
	perGB := func(d time.Duration) float64 {
		if gigabytes == 0 {
			return 0
		}
		return d.Seconds() / gigabytes
	}
	f := Figures{
		Seconds: seconds, MBps: 1000 * gigabytes / seconds, RecordMBps: float64(m.values.Load()) / 1e6 / seconds,
		RecordsPS: float64(m.records.Load()) / seconds, OpsPerS: float64(m.ops.Load()) / seconds,
		P50: m.latencies.quantile(0.5), P99: m.latencies.quantile(0.99), P999: m.latencies.quantile(0.999), Max: m.latencies.quantile(1),
		CPU: perGB(after.cpu - before.cpu), User: perGB(after.user - before.user), Cores: (after.cpu - before.cpu).Seconds() / seconds,
		RSS: float64(after.resident) / 1e6, Client: perGB(m.clientEnd - m.client), Errors: m.errors.Load(),
		Device: after.device.rateSince(before.device, seconds),
	}
	if gigabytes > 0 {
		f.Written = float64(after.written-before.written) / 1e9 / gigabytes
	}
	if text := m.firstError.Load(); text != nil {
		f.FirstError = *text
	}
	for i := range m.intervals {
		f.Intervals = append(f.Intervals, Interval{P99: m.intervals[i].quantile(0.99), P999: m.intervals[i].quantile(0.999)})
	}
	return f
}

// histogram counts durations in buckets that are at most 1/32 of their value wide.
type histogram struct{ counts [60 * 32]atomic.Int64 }

func (h *histogram) add(d time.Duration) {
	h.counts[bucketOf(uint64(max(d, 1)))].Add(1)
}

// bucketOf: values below 32 have a bucket each; above, the highest bit names a group, and the next five bits the bucket in it.
func bucketOf(n uint64) int {
	if n < 32 {
		return int(n)
	}
	shift := bits.Len64(n) - 6
	return min((shift+1)*32+int(n>>shift)-32, 60*32-1)
}

// topOf returns the highest value of a bucket.
func topOf(bucket int) uint64 {
	if bucket < 32 {
		return uint64(bucket)
	}
	shift := bucket/32 - 1
	return (uint64(bucket%32)+33)<<shift - 1
}

// quantile returns microseconds.
func (h *histogram) quantile(q float64) float64 {
	total := int64(0)
	for i := range h.counts {
		total += h.counts[i].Load()
	}
	left := int64(q * float64(total))
	for i := range h.counts {
		if left -= h.counts[i].Load(); left <= 0 && h.counts[i].Load() > 0 {
			return float64(topOf(i)) / 1000
		}
	}
	return 0
}

// usage is what a process has used so far.
type usage struct {
	cpu, user time.Duration
	resident  int64
	written   int64 // bytes, to files
	device    DeviceIO
}

func ownCPU() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		return 0
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// usage adds up what the brokers have used.
func (o options) usage() (all usage, err error) {
	for _, pid := range o.brokerPids {
		u, err := usageOfOne(pid)
		if err != nil {
			return all, err
		}
		all.cpu, all.user, all.resident = all.cpu+u.cpu, all.user+u.user, all.resident+u.resident
		all.written += u.written
	}
	all.device, err = meanIO(o.devices)
	return all, err
}

// usageOfOne reads /proc: the time of all threads to the nanosecond, and its share in user mode by the ticks of the process.
func usageOfOne(pid int) (usage, error) {
	var u usage
	dir := fmt.Sprintf("/proc/%d", pid)
	threads, _ := filepath.Glob(dir + "/task/*/schedstat")
	if len(threads) == 0 {
		return u, fmt.Errorf("-broker-pid: there is no process %d to look at", pid)
	}
	for _, file := range threads {
		if text, err := os.ReadFile(file); err == nil { // otherwise the thread has ended
			ns, _, _ := strings.Cut(string(text), " ")
			n, _ := strconv.ParseInt(ns, 10, 64)
			u.cpu += time.Duration(n)
		}
	}
	stat, err := os.ReadFile(dir + "/stat")
	if err != nil {
		return u, err
	}
	// The name of the program, in parentheses, may hold blanks; utime is the 12th field behind it, rss the 22nd.
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(fields) < 22 {
		return u, fmt.Errorf("%s/stat has %d fields", dir, len(fields))
	}
	ticks, _ := strconv.ParseInt(fields[11], 10, 64)
	pages, _ := strconv.ParseInt(fields[21], 10, 64)
	const ticksPerSecond = 100 // USER_HZ, the same on every Linux that Go runs on
	u.user, u.resident = time.Duration(ticks)*time.Second/ticksPerSecond, pages*int64(os.Getpagesize())
	if text, err := os.ReadFile(dir + "/io"); err == nil { // only the owner of a process may read it
		_, rest, _ := strings.Cut(string(text), "\nwrite_bytes: ")
		count, _, _ := strings.Cut(rest, "\n")
		u.written, _ = strconv.ParseInt(count, 10, 64)
	}
	return u, nil
}
