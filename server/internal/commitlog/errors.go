package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

var (
	// ErrIO is wrapped by errors of the disk: a failed read, write or fsync. The log directory must not be trusted afterwards. The
	// exception is an error for which vfs.IsOutOfFiles is true: the file was then never opened. A full disk is not an ErrIO.
	ErrIO = errors.New("log directory error")

	// ErrDamaged is wrapped by errors for records that were acknowledged as durable, and are now corrupt or missing. See Damage.
	ErrDamaged = errors.New("log damaged")
)

// Damage is an error that says which records of a log are corrupt or missing although they were once durable. The log was not
// truncated because of it. It wraps ErrDamaged.
type Damage struct {
	Partition kafka.TopicPartition
	// The offsets [From, To) are corrupt or missing, and To is -1 if the end is not known. For a bad batch that recovery after a
	// crash finds above the recovery point, To is the durable floor, the offset up to which the log is known to have been fsynced.
	From, To int64
	File     string // the file or directory in which the damage was found
	Position int64  // the byte position in File
	Cause    error

	endUnknown bool // the start of the next batch is not known, so To is a guess
	missing    bool // a segment is missing, so no scan of the others meets the damage
	// lostBytes is the number of bytes by which the log has shrunk. It is set only if nothing else distinguishes this gap from one
	// that compaction has left (cold_changes.go).
	lostBytes int64
}

// DamageAdvice ends the messages that report damage.
const DamageAdvice = "The replica is re-replicated if another one is in sync. Otherwise stop the node, and restore the log's directory " +
	"from a copy, or give up the missing records with `millrace log accept-loss`"

// Error says what is wrong, where, and what to do.
func (d *Damage) Error() string {
	to := "on"
	if d.To >= 0 {
		to = fmt.Sprintf("to %d", d.To-1)
	}
	return fmt.Sprintf("%s is damaged from offset %d %s (%s, position %d: %v); these records were on the disk once, so nothing was cut: restore the file from a copy or another replica",
		d.Partition, d.From, to, d.File, d.Position, d.Cause)
}

// Unwrap returns ErrDamaged, the protocol's error code and the cause.
func (d *Damage) Unwrap() []error { return []error{ErrDamaged, kafka.KafkaStorageError, d.Cause} }

// IsFull reports whether an error says that the disk is full. Such an error refuses one write, and is not a failure of the disk.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// isTransient reports whether an error of a write is temporary: the disk is full, or no file descriptor is free. Neither the disk nor
// the log has failed, and the same call may succeed later. A failed fsync is different: its bytes must be written again
// (syncSnapshot), because a second fsync succeeds whether or not they are on the disk.
func isTransient(err error) bool { return IsFull(err) || vfs.IsOutOfFiles(err) }

// IsDiskFullForBuffered reports whether an error says that the disk had no space to write the appends that are buffered in memory
// (AppendOptions.MayBuffer). Nothing is lost: they can be written once there is space.
func IsDiskFullForBuffered(err error) bool { return errors.Is(err, segment.ErrDiskFullForBuffered) }

// classifiedError wraps an error of the file system so that it also matches KAFKA_STORAGE_ERROR and, unless the disk is full,
// ErrDamaged or ErrIO.
type classifiedError struct {
	cause error
}

func (e *classifiedError) Error() string { return e.cause.Error() }
func (e *classifiedError) Unwrap() []error {
	switch {
	case IsFull(e.cause):
		return []error{kafka.KafkaStorageError, e.cause}
	case segment.IsBadBatch(e.cause) || errors.Is(e.cause, segment.ErrIndexCorrupt) || isMissing(e.cause):
		return []error{ErrDamaged, kafka.KafkaStorageError, e.cause}
	}
	return []error{ErrIO, kafka.KafkaStorageError, e.cause}
}

// DamageOf returns err as an ErrDamaged if it says that a file of a log is missing. For any other error it returns nil.
func DamageOf(err error) error {
	if !isMissing(err) {
		return nil
	}
	return ioError(err)
}

// isMissing reports whether an error says that a file or directory does not exist: it was removed from outside, and its log is
// damaged. The disk works, so other logs on it are not affected.
func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// ioError classifies an error of reading or writing files. Corrupt bytes and missing files become ErrDamaged, a full disk gets no
// class, and everything else becomes ErrIO. It returns nil for nil.
func ioError(err error) error {
	if err == nil || errors.Is(err, ErrIO) || errors.Is(err, ErrDamaged) {
		return err
	}
	return &classifiedError{err}
}

// Classify gives an error of the file system the class that it would have if it came from this package.
func Classify(err error) error { return ioError(err) }

func tooLarge(size int, limit int32) error {
	return kafka.MessageTooLarge.Errorf("the record batch has %d bytes as it would be stored; max.message.bytes allows %d", size, limit)
}
