package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

var (
	// ErrIO classes errors of the disk: a failed read, write or sync. The log directory is not to be trusted, but where
	// vfs.IsOutOfFiles: then the file was not opened, and nothing is known of it. A full disk is not among them.
	ErrIO = errors.New("log directory error")

	// ErrDamaged is the class of errors for records that were acknowledged as durable and have changed since. See Damage.
	ErrDamaged = errors.New("log damaged")
)

// Damage says which part of a log is damaged. Nothing was cut. It is an ErrDamaged.
type Damage struct {
	Partition kafka.TopicPartition
	From, To  int64  // offsets [From, To) are bad or missing; To is the durable floor, or -1 when not known
	File      string // where
	Position  int64  // where in it
	Cause     error

	endUnknown bool // where the next batch begins is not known: To is a guess
	// badBaseOffset says that the batch at Position may have a false base offset, so reads are refused by position too.
	badBaseOffset bool
	// lostBytes is by how much the log had shrunk, if only that tells this gap from one that compaction has left (cold_changes.go).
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

// Unwrap makes it an ErrDamaged with a protocol code, and the cause.
func (d *Damage) Unwrap() []error { return []error{ErrDamaged, kafka.KafkaStorageError, d.Cause} }

// IsFull reports whether an error says that the disk is full: that refuses the write, no more.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// isTransient reports whether an error of a write is temporary: the disk is full, or no file descriptor is free. Neither the disk nor the
// log has failed, and the same call may succeed later. A failed sync is different: its bytes must be written again (syncSnapshot),
// because a second sync succeeds whether or not they are on the disk.
func isTransient(err error) bool { return IsFull(err) || vfs.IsOutOfFiles(err) }

// IsHeld reports whether an error says that the disk had no space for appends that are held in memory (AppendOptions.Hold). Nothing is
// lost: they can be written once there is space.
func IsHeld(err error) bool { return errors.Is(err, segment.ErrHeld) }

// classifiedError gives an error of the file system its class and its code.
type classifiedError struct {
	cause error
}

func (e *classifiedError) Error() string { return e.cause.Error() }
func (e *classifiedError) Unwrap() []error {
	switch {
	case IsFull(e.cause):
		return []error{kafka.KafkaStorageError, e.cause}
	case segment.IsBad(e.cause) || errors.Is(e.cause, segment.ErrIndexCorrupt) || isMissing(e.cause):
		return []error{ErrDamaged, kafka.KafkaStorageError, e.cause}
	}
	return []error{ErrIO, kafka.KafkaStorageError, e.cause}
}

// DamageOf returns err as an ErrDamaged when it says that files of a log were taken away, nil when it says anything else.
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

// ioError classes an error of reading or writing files: bytes that are wrong and files that are missing are damage, a
// full disk is neither that nor a failure, all else is ErrIO. nil stays nil.
func ioError(err error) error {
	if err == nil || errors.Is(err, ErrIO) || errors.Is(err, ErrDamaged) {
		return err
	}
	return &classifiedError{err}
}

func tooLarge(size int, limit int32) error {
	return kafka.MessageTooLarge.Errorf("the record batch has %d bytes as it would be stored; max.message.bytes allows %d", size, limit)
}
