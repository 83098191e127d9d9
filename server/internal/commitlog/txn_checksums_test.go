package commitlog

import (
	"bytes"
	"encoding/hex"
	"log/slog"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

var txnChecksumPath = path.Join(testDir, TxnChecksumFile)

func TestTxnChecksumBytes(t *testing.T) {
	data, err := vfs.ReadFile(newClosedLog(t, 1).disk, txnChecksumPath)
	must(t, err)
	const want = "f6081e08 0000 0000000000000004  0000000000000000 0000000000000004 00000001 06b16ddb"
	if have := hex.EncodeToString(data); have != strings.ReplaceAll(want, " ", "") {
		t.Errorf("%s, want %s", have, want)
	}
}

func TestALogWithoutAbortsHasNoTxnChecksums(t *testing.T) {
	disk := vfs.NewMem()
	l := newTestLog(t, disk, testConfig())
	mustAppend(t, l, plain(t0.UnixMilli(), "v"), 1, t0)
	mustClose(t, l)
	if _, err := disk.Stat(txnChecksumPath); !isMissing(err) {
		t.Errorf("the file exists (%v)", err)
	}
}

// A log of release 0.9.0 has no such file. Its indexes are checked at their first use, and protected from then on.
func TestAMissingOrCorruptTxnChecksumIsUnknown(t *testing.T) {
	for name, harm := range map[string]func(*testing.T, *closedLog){
		"missing": func(t *testing.T, c *closedLog) { must(t, c.disk.Remove(txnChecksumPath)) },
		"corrupt": func(t *testing.T, c *closedLog) { c.flipLast(t, txnChecksumPath, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newClosedLog(t, 5)
			harm(t, c)
			l := c.cold()
			want, err := l.abortedTxns(0, l.EndOffset(), true)
			if err != nil || len(want) != 5 || l.TxnIndexRebuilds() != 0 {
				t.Fatalf("got %v (%v) after %d rebuilds", want, err, l.TxnIndexRebuilds())
			}
			mustClose(t, l)
			must(t, c.disk.Remove(fileOf(2, segment.TxnIndexSuffix)))
			if got, err := c.cold().AbortedTxns(0, l.EndOffset()); err != nil || !slices.Equal(got, want) {
				t.Errorf("got %v (%v), want %v", got, err, want)
			}
		})
	}
}

// A program that ignores the file has truncated the log.
func TestAnOutdatedTxnChecksumIsReplacedWithoutAWarning(t *testing.T) {
	for name, use := range map[string]func(*testing.T, *Log) error{
		"a read": func(_ *testing.T, l *Log) error {
			_, err := l.abortedTxns(0, l.EndOffset(), true)
			return err
		},
		"a scrub": func(t *testing.T, l *Log) error { return l.Scrub(t.Context(), unlimited{}) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newClosedLog(t, 3)
			outdated, err := vfs.ReadFile(c.disk, txnChecksumPath)
			must(t, err)
			l := c.cold()
			must(t, l.TruncateTo(baseOf(2)))
			mustAppend(t, l, plain(t0.UnixMilli(), "a", "b", "c", "d"), 1, t0)
			must(t, l.Roll(t0)) // a load checks only the index of the active segment
			mustAppend(t, l, plain(t0.UnixMilli(), "e"), 1, t0)
			c.summary = mustClose(t, l)
			current, err := vfs.ReadFile(c.disk, txnChecksumPath)
			must(t, err)
			must(t, vfs.WriteFile(c.disk, txnChecksumPath, outdated))

			var warnings strings.Builder
			l = c.cold()
			l.logger = slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
			if err := use(t, l); err != nil || warnings.Len() > 0 {
				t.Errorf("%v, and the warnings %q", err, &warnings)
			}
			mustClose(t, l)
			if data, err := vfs.ReadFile(c.disk, txnChecksumPath); err != nil || !bytes.Equal(data, current) {
				t.Errorf("the file has %x (%v), want %x", data, err, current)
			}
			checkClean(t, c.disk)
		})
	}
}

func TestCompactionKeepsTheTxnChecksumsCurrent(t *testing.T) {
	for seed := range auditSeeds() {
		h := newHistory(t, seed)
		h.transact()
		h.must(h.log.Roll(h.now))
		mustFlush(t, h.log)
		h.clean()
		_, err := h.log.PrepareCheckpoint()
		h.must(err)
		sums, err := readTxnChecksums(h.fs, txnChecksumPath)
		h.must(err)
		for _, seg := range h.log.hot.segs {
			seg.Txns.SetChecksum(sums.of(seg.Base))
			h.must(seg.Txns.Verify())
		}
	}
}

func TestCheckSaysHowToRebuildATxnIndexWithoutAChecksum(t *testing.T) {
	c := newClosedLog(t, 3)
	must(t, c.disk.Remove(txnChecksumPath))
	must(t, c.disk.Remove(fileOf(1, segment.TxnIndexSuffix)))
	index := fileOf(1, segment.IndexSuffix)
	if r := Check(c.disk, testDir, CheckOptions{}); len(r.Findings) != 1 || !strings.HasSuffix(r.Findings[0].Problem, path.Base(index)) {
		t.Fatalf("Check reports %v", r.Findings)
	}
	must(t, c.disk.Remove(index))
	l := c.cold()
	l.Wake()
	mustClose(t, l)
	checkClean(t, c.disk)
}
