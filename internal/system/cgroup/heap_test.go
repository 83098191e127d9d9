package cgroup

import (
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

func TestLimitHeap(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for name, test := range map[string]struct {
		container, variable string
		want                int64
	}{
		"a container":          {"1000000000", "", 800_000_000},
		"no limit":             {"max", "", math.MaxInt64},
		"no limit, version 1":  {"9223372036854771712", "", math.MaxInt64},
		"the user's own value": {"1000000000", "off", math.MaxInt64},
	} {
		t.Setenv("GOMEMLIMIT", test.variable)
		debug.SetMemoryLimit(math.MaxInt64)
		stop := LimitHeap(fstest.MapFS{
			"proc/meminfo":             {Data: []byte("MemTotal: 8000000 kB\n")},
			"proc/self/cgroup":         {Data: []byte("0::/\n")},
			"proc/self/mountinfo":      {Data: []byte("30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n")},
			"sys/fs/cgroup/memory.max": {Data: []byte(test.container + "\n")},
		})
		if got := debug.SetMemoryLimit(-1); got != test.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, test.want)
		}
		stop()
	}
}

func TestTheLowerOfTheGoalAndTheCurrentLimitApplies(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	root := t.TempDir()
	write := func(name, text string) {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("proc/self/cgroup", "0::/\n")
	write("proc/self/mountinfo", "30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n")
	synctest.Test(t, func(t *testing.T) {
		defer LimitHeap(os.DirFS(root))()
		for _, step := range []struct {
			container  string
			goal, want int64
		}{
			{"1000000000", 500_000_000, 500_000_000},
			{"1000000000", 900_000_000, 800_000_000},
			{"2000000000", 900_000_000, 900_000_000},
			{"2000000000", math.MaxInt64, 1_600_000_000},
			{"max", math.MaxInt64, math.MaxInt64},
		} {
			write("sys/fs/cgroup/memory.max", step.container)
			time.Sleep(limitInterval)
			synctest.Wait()
			SetHeapGoal(step.goal)
			if got := debug.SetMemoryLimit(-1); got != step.want {
				t.Errorf("%+v: the limit is %d", step, got)
			}
		}
	})
}
