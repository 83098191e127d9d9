package s3client

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// A slow upload continues while bytes move, and the connection fails when none does.
func TestStalledConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		w := &watched{ours}
		begin, ended := time.Now(), make(chan time.Duration)
		go func() {
			if _, err := w.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("waiting for a response that never comes: %v", err)
			}
			ended <- time.Since(begin)
		}()
		go io.Copy(io.Discard, theirs)
		for range 10 {
			time.Sleep(stall / 2)
			if _, err := w.Write([]byte("x")); err != nil {
				t.Error(err)
			}
		}
		if after := <-ended; after != 6*stall {
			t.Errorf("the connection fails after %v, want %v", after, 6*stall)
		}
	})
}
