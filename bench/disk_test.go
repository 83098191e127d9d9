package main

import (
	"crypto/rand"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

// plainLoad is writers that only append a block to one of their files after the other, and sync it.
type plainLoad struct{ writers, files, block int }

var (
	// oneLog gives the limit: replicas on one disk cannot acknowledge more.
	oneLog = plainLoad{writers: replicas, files: replicas, block: 1 << 20}
	// thousandLogs is a reference for 1,000 partitions, without a journal. The client's buffer has 64 KiB for each, and a record waits for a
	// running sync before its own, so a sync finds about half of that. A node syncs 16 files at a time.
	thousandLogs = plainLoad{writers: 16 * replicas, files: 1000 * replicas, block: 32 << 10}
)

// rate returns the MB/s that the disk gives the load, for each replica.
func (l plainLoad) rate(b *testing.B, duration time.Duration) float64 {
	block, dir, files := make([]byte, l.block), b.TempDir(), make([]*os.File, l.files)
	defer os.RemoveAll(dir)
	rand.Read(block)
	for i := range files {
		own, err := os.MkdirTemp(dir, "") // as a partition has
		if err == nil {
			files[i], err = os.CreateTemp(own, "")
		}
		if err != nil {
			b.Fatal(err)
		}
		defer files[i].Close()
		if _, err := files[i].Write(block); err != nil {
			b.Fatal(err)
		}
	}
	syscall.Sync() // the first sync of a file costs more
	var written atomic.Int64
	var all errgroup.Group
	begun := time.Now()
	for writer := range l.writers {
		own := files[writer*l.files/l.writers : (writer+1)*l.files/l.writers]
		all.Go(func() error {
			for i := 0; time.Since(begun) < duration; i++ {
				file := own[i%len(own)]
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
	return float64(written.Load()) / 1e6 / time.Since(begun).Seconds() / replicas
}
