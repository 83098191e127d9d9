package main

import (
	"crypto/rand"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

// diskLimit returns the MB/s that each of some writers gets from the disk, when all of them only append a megabyte and sync it. As many
// replicas on one disk cannot acknowledge more.
func diskLimit(b *testing.B, writers int, duration time.Duration) float64 {
	block, dir := make([]byte, 1<<20), b.TempDir()
	defer os.RemoveAll(dir)
	rand.Read(block)
	var written atomic.Int64
	var all errgroup.Group
	begun := time.Now()
	for range writers {
		all.Go(func() error {
			file, err := os.CreateTemp(dir, "")
			if err != nil {
				return err
			}
			defer file.Close()
			for time.Since(begun) < duration {
				if _, err := file.Write(block); err != nil {
					return err
				}
				if err := file.Sync(); err != nil {
					return err
				}
				written.Add(int64(len(block)))
			}
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		b.Fatal(err)
	}
	return float64(written.Load()) / 1e6 / time.Since(begun).Seconds() / float64(writers)
}
