package store_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// failingAt returns a directory in which so many reads of one byte of each pack fail.
func failingAt(root string, bad int64, times int) store.Store {
	return store.WithRetries(store.WithReads(root, func(f *os.File, into []byte, position int64) (int, error) {
		if times > 0 && strings.Contains(f.Name(), "packs") && position <= bad && bad < position+int64(len(into)) {
			times--
			return 0, &fs.PathError{Op: "read", Path: f.Name(), Err: syscall.EIO}
		}
		return f.ReadAt(into, position)
	}))
}

func TestABadSectorMakesItsOwnBytesUnreadableUnlessTheErrorPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, content := t.TempDir(), bytes.Repeat([]byte("record"), 4096)
		ref, err := failingAt(root, 0, 0).Put(t.Context(), "packs/a", content)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := failingAt(root, 0, 0).Put(t.Context(), format.IdentityKey, content); err != nil {
			t.Fatal(err)
		}
		const bad, always = 9000, 1000
		for _, c := range []struct {
			from, to int64 // of the piece that is needed
			times    int
			lost     bool
		}{{8500, 9500, always, true}, {100, 8192, always, false}, {12288, 24576, always, false}, {8500, 9500, 9, false}} {
			piece := format.Piece{Position: c.from, Length: c.to - c.from, CRC: format.Checksum(content[c.from:c.to])}
			_, err := format.Read(t.Context(), failingAt(root, bad, c.times), ref, 100, 1<<20, func(data []byte) error {
				_, err := piece.In(data, 100)
				return err
			})
			named := format.StateOf(err) == format.Unreadable && strings.Contains(fmt.Sprint(err), syscall.EIO.Error())
			if c.lost && !named || !c.lost && err != nil {
				t.Errorf("%+v: loss %t: %v", c, format.Unavailable(err), err)
			}
		}
	})
}
