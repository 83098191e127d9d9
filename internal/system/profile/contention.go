package profile

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// The runtime samples contention only during a recording, so these profiles cost nothing at other times. It never resets its totals,
// so a recording reports the difference between the totals at its end and at its start.

const (
	// mutexFraction has the runtime sample one in this many contended unlocks. It scales the results to compensate.
	mutexFraction = 5
	// blockRate has the runtime sample every wait of this length, and shorter waits in proportion to their length.
	blockRate = 10 * time.Microsecond
)

// sampleMutexes starts the sampling of mutexes, unless the program that embeds this one has started it.
func sampleMutexes() (stop func()) {
	if runtime.SetMutexProfileFraction(-1) > 0 {
		return func() {}
	}
	runtime.SetMutexProfileFraction(mutexFraction)
	return func() { runtime.SetMutexProfileFraction(0) }
}

// sampleBlocking starts the sampling of waits. The runtime does not report the previous rate, so stop cannot restore one.
func sampleBlocking() (stop func()) {
	runtime.SetBlockProfileRate(int(blockRate))
	return func() { runtime.SetBlockProfileRate(0) }
}

// startContention starts a recording of the runtime's profile with the given name.
func startContention(name string, sample func() (stop func())) (finish func() ([]byte, error), err error) {
	before, err := readContention(name)
	if err != nil {
		return nil, err
	}
	start := time.Now()
	stop := sample()
	return func() ([]byte, error) {
		stop()
		duration := time.Since(start)
		after, err := readContention(name)
		if err != nil {
			return nil, err
		}
		e := newEncoder(start, duration)
		for stack, total := range after {
			if earlier := before[stack]; total.count > earlier.count {
				e.addSample(parseStack(stack), total.count-earlier.count, total.delay-earlier.delay)
			}
		}
		return e.finish()
	}, nil
}

// contention is the number and the total length of the waits at one stack.
type contention struct {
	count int64
	delay time.Duration
}

// readContention returns the runtime's totals by stack. It parses the text format, because runtime.BlockProfileRecord truncates stacks
// and lacks the length of a cycle.
func readContention(name string) (map[string]contention, error) {
	text, err := snapshot(name, 1)
	if err != nil {
		return nil, err
	}
	totals := map[string]contention{}
	var cyclesPerSecond float64
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "cycles/second=") {
			if _, err := fmt.Sscanf(line, "cycles/second=%f", &cyclesPerSecond); err != nil {
				return nil, fmt.Errorf("cannot parse the runtime's %s profile: %w", name, err)
			}
		}
		numbers, stack, isSample := strings.Cut(line, " @ ")
		if !isSample || strings.HasPrefix(line, "#") {
			continue
		}
		var cycles, count int64
		if _, err := fmt.Sscan(numbers, &cycles, &count); err != nil || cyclesPerSecond <= 0 {
			return nil, fmt.Errorf("cannot parse the runtime's %s profile at %.40q", name, line)
		}
		total := totals[stack]
		total.count += count
		total.delay += time.Duration(float64(cycles) / cyclesPerSecond * float64(time.Second))
		totals[stack] = total
	}
	return totals, nil
}

// parseStack returns the program counters in a list such as "0x48f1a4 0x48f0d1".
func parseStack(stack string) (counters []uintptr) {
	for field := range strings.FieldsSeq(stack) {
		if counter, err := strconv.ParseUint(field, 0, 64); err == nil {
			counters = append(counters, uintptr(counter))
		}
	}
	return counters
}
