package apply

import (
	"context"
	"maps"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// pollInterval is the time between two checks of the files. Polling works on every file system, and through the links of a ConfigMap.
	pollInterval = time.Second
	// retryPause is the pause after a first round that has failed. It doubles up to the interval.
	retryPause = 5 * time.Second
)

// Round is one pass of Watch. It gets the resources, or the error of the files, and whether the files are new. It reports success.
type Round func(set *manifest.Set, err error, fresh bool) bool

// Watch calls round at once, whenever the files have changed, and after each interval, until ctx ends.
func Watch(ctx context.Context, source manifest.Source, interval time.Duration, round Round) {
	var applied manifest.Stamp
	for backoff := retry.Between(retryPause, interval); ctx.Err() == nil; {
		set, stamp, err := source.Read()
		pause := interval
		switch fresh := applied == nil || !maps.Equal(stamp, applied); {
		case !maps.Equal(stamp, source.Stat(stamp)): // some files may be old and some new
			awaitFiles(ctx, source, stamp, pollInterval)
			continue
		case round(set, err, fresh) || err != nil: // wrong files stay wrong until they change
			backoff.Reset()
		default:
			pause = backoff.Next()
		}
		applied = stamp
		awaitFiles(ctx, source, stamp, pause)
	}
}

// awaitFiles returns when the files have changed or the pause is over. In both cases it waits until two checks agree, because a file that
// is half written would lack ACLs and settings.
func awaitFiles(ctx context.Context, source manifest.Source, read manifest.Stamp, pause time.Duration) {
	for end, last := time.Now().Add(pause), read; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pollInterval):
		}
		now := source.Stat(read)
		if maps.Equal(now, last) && (!maps.Equal(now, read) || !time.Now().Before(end)) {
			return
		}
		last = now
	}
}
