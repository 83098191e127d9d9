package cache

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
)

func TestOneOfManyCallersInstalls(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	broken := errors.New("the registry is away")
	_, err := Dir("drivers/a", nil, func(dir string) error { return errors.Join(os.Mkdir(filepath.Join(dir, "bin"), 0o755), broken) })
	if !errors.Is(err, broken) {
		t.Fatalf("a failed installation returns %v", err)
	}
	const callers = 20
	var installs atomic.Int32
	var called, returned sync.WaitGroup
	called.Add(callers)
	for range callers {
		returned.Go(func() {
			called.Done()
			dir, err := Dir("drivers/a", nil, func(dir string) error {
				installs.Add(1)
				called.Wait()
				return os.Mkdir(filepath.Join(dir, "bin"), 0o755)
			})
			if err == nil {
				_, err = os.Stat(filepath.Join(dir, "bin"))
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	returned.Wait()
	if n := installs.Load(); n != 1 {
		t.Errorf("%d callers have installed, want 1", n)
	}
}
