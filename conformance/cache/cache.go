// Package cache keeps what the tests install in the user's cache directory. The tests of several packages run at the same time and
// need the same programs, so each installation holds a lock.
package cache

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// Path returns the path of a name in the cache, and creates its parent directory.
func Path(name string) (string, error) {
	base, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	path := filepath.Join(base, "millrace-conformance", name)
	return path, os.MkdirAll(filepath.Dir(path), 0o755)
}

// Lock waits until no other process or goroutine holds the lock of that name, and takes it.
func Lock(name string) (unlock func(), err error) {
	path, err := Path(name + ".lock")
	if err != nil {
		return nil, err
	}
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return func() { f.Close() }, nil
}

// Dir returns the directory of a name and its pins, such as a list of exact versions. The first caller's install gets it empty and
// fills it, while the others wait. After a failure the next caller begins again.
func Dir(name string, pins []byte, install func(dir string) error) (string, error) {
	sum := sha256.Sum256(pins)
	name = fmt.Sprintf("%s-%x", name, sum[:8])
	unlock, err := Lock(name)
	if err != nil {
		return "", err
	}
	defer unlock()
	dir, err := Path(name)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(dir + ".done"); err == nil {
		return dir, nil
	}
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	if err := install(dir); err != nil {
		return "", fmt.Errorf("install %s: %w", name, err)
	}
	return dir, os.WriteFile(dir+".done", nil, 0o644)
}
