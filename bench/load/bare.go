package load

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"
)

// ringBytes is the size of the file that the mode overwrite writes in a circle.
const ringBytes = 16 << 20

// bareLog makes records durable without a broker or a network, which shows how much of a broker's latency is the disk's. An append also
// commits the file system's journal; an overwrite costs the device a single write.
type bareLog struct {
	options
	file     *os.File
	position int64
}

func newBareLog(o options) (*bareLog, error) {
	file, err := os.CreateTemp(o.dir, "load")
	if err != nil {
		return nil, err
	}
	err = os.Remove(file.Name())
	if o.mode == "overwrite" {
		page := make([]byte, os.Getpagesize()) // larger writes would create large folios, which the kernel writes back whole
		for size := 0; size < ringBytes && err == nil; size += len(page) {
			_, err = file.Write(page)
		}
	}
	if err := errors.Join(err, file.Sync()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &bareLog{options: o, file: file}, nil
}

// run writes records until the context ends, and closes the file. With a rate, the records that became due during one fsync share the next,
// as in a broker's group commit. Without one, each record has its own.
func (l *bareLog) run(ctx context.Context, m *meter) error {
	defer l.file.Close()
	value := l.values[0]
	var group []byte
	var waiting []time.Time
	return pace(ctx, l.rate, func(due time.Time) error {
		group = append(group, value...)
		waiting = append(waiting, due)
		if nextIsDue := time.Since(due).Seconds()*l.rate >= 1; nextIsDue && len(group) < l.batchBytes {
			return nil
		}
		if err := l.commit(group); err != nil {
			return err
		}
		for _, due := range waiting {
			m.done(1, len(value), len(value), time.Since(due))
		}
		group, waiting = group[:0], waiting[:0]
		return nil
	})
}

func (l *bareLog) commit(records []byte) error {
	if l.mode == "overwrite" && l.position+int64(len(records)) > ringBytes {
		l.position = 0
	}
	if _, err := l.file.WriteAt(records, l.position); err != nil {
		return err
	}
	l.position += int64(len(records))
	if l.mode == "overwrite" {
		return syscall.Fdatasync(int(l.file.Fd()))
	}
	return l.file.Sync()
}
