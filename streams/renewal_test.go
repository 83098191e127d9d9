package streams_test

import (
	"encoding/binary"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/internal/state"
)

// TestAQuietStoreDoesNotAge reads the date by which a restart decides whether to rebuild a store, in an active task and in its standby.
func TestAQuietStoreDoesNotAge(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, func(l life) {
		l.CreateTopic("in", 1)
		define := func(b *streams.Builder) { text(b, "in").ToTable(streams.Store("rows")).ToStream().To("out") }
		dirs, stops := []string{l.TempDir(), l.TempDir()}, []func(){}
		for _, dir := range dirs {
			config := streams.Config{StateDir: dir, Standbys: 1, Commit: 2 * time.Second, Client: []kgo.Opt{kgo.HeartbeatInterval(3 * time.Second)}}
			app, stop := launch(l.T, l.Cluster, define, config)
			defer stop()
			stops = append(stops, stop)
			l.awaitReady(app)
		}
		l.put("in", "k=v")
		l.results(1)
		time.Sleep(11 * time.Minute)
		for n, dir := range dirs {
			stops[n]()
			disk, err := state.OpenPebble(filepath.Join(dir, "app", "state"))
			if err != nil {
				l.Fatal(err)
			}
			db := disk.Task()
			position, found, err := db.Get([]byte("\x00position\x00app-rows-changelog\x00\x00\x00\x00"))
			if !found || time.Since(time.UnixMilli(int64(binary.BigEndian.Uint64(position[8:])))) > 5*time.Minute {
				l.Errorf("instance %d has the outdated position %x", n, position)
			}
			if err := errors.Join(err, db.Close(), disk.Close()); err != nil {
				l.Fatal(err)
			}
		}
	})
}
