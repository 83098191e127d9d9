package commitlog

import (
	"crypto/rand"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
)

// Suffixes of the directory of a log that is no longer, or not yet, that of a replica.
const (
	DeleteDirSuffix = "-delete" // being deleted
	FutureDirSuffix = "-future" // target of a move between directories
	StrayDirSuffix  = "-stray"  // not placed on this node by the cluster
)

// maxDirName is the maximum length in bytes of a file name.
const maxDirName = 255

// DeleteDirName returns a unique name for the directory of a log that is being deleted: <topic>-<partition>.<32 hex digits>-delete.
// The topic is shortened if the name would exceed 255 bytes.
func DeleteDirName(tp kafka.TopicPartition) string { return suffixedName(tp, DeleteDirSuffix) }

// StrayDirName returns a unique name for the directory of a log that the cluster does not assign to this node.
func StrayDirName(tp kafka.TopicPartition) string { return suffixedName(tp, StrayDirSuffix) }

// FutureDirName returns a unique name for the copy of a log that is being moved here from another log directory. It returns "" if the
// topic's name would have to be shortened, since ParseFutureDirName must be able to recover it.
func FutureDirName(tp kafka.TopicPartition) string {
	name := suffixedName(tp, FutureDirSuffix)
	if !strings.HasPrefix(name, tp.String()+".") {
		return ""
	}
	return name
}

// ParseFutureDirName returns the partition of a name that FutureDirName has made.
func ParseFutureDirName(name string) (tp kafka.TopicPartition, ok bool) {
	base, found := strings.CutSuffix(name, FutureDirSuffix)
	if !found || !isSuffixed(base) {
		return tp, false
	}
	return ParseDirName(base[:strings.LastIndexByte(base, '.')])
}

func suffixedName(tp kafka.TopicPartition, suffix string) string {
	var id [16]byte
	rand.Read(id[:])
	end := "-" + strconv.Itoa(int(tp.Partition)) + "." + hex.EncodeToString(id[:]) + suffix
	return tp.Topic[:min(len(tp.Topic), maxDirName-len(end))] + end
}

// ParseDirName parses the name of a log's directory, <topic>-<partition>. ok is false for any other name, including those with the
// suffix -delete, -future or -stray.
func ParseDirName(name string) (tp kafka.TopicPartition, ok bool) {
	for _, suffix := range []string{DeleteDirSuffix, FutureDirSuffix, StrayDirSuffix} {
		if base, found := strings.CutSuffix(name, suffix); found && isSuffixed(base) {
			return tp, false
		}
	}
	dash := strings.LastIndexByte(name, '-')
	if dash <= 0 || kafka.CheckTopicName(name[:dash]) != nil {
		return tp, false
	}
	digits := name[dash+1:]
	partition, err := strconv.ParseInt(digits, 10, 32)
	if err != nil || partition < 0 || strconv.FormatInt(partition, 10) != digits {
		return tp, false
	}
	return kafka.TopicPartition{Topic: name[:dash], Partition: int32(partition)}, true
}

// isSuffixed reports whether a name ends with a dot and 32 hex digits.
func isSuffixed(name string) bool {
	dot := strings.LastIndexByte(name, '.')
	if dot < 0 || len(name)-dot-1 != 32 {
		return false
	}
	_, err := hex.DecodeString(name[dot+1:])
	return err == nil
}

// IsSuffixedDirOf reports whether a directory name with the suffix -delete, -future or -stray may belong to a log of the topic. The
// name may contain a shortened topic name.
func IsSuffixedDirOf(name, topic string) bool {
	for _, suffix := range []string{DeleteDirSuffix, FutureDirSuffix, StrayDirSuffix} {
		if base, found := strings.CutSuffix(name, suffix); found && isSuffixed(base) {
			tp, ok := ParseDirName(base[:strings.LastIndexByte(base, '.')])
			return ok && (tp.Topic == topic || len(name) == maxDirName && strings.HasPrefix(topic, tp.Topic))
		}
	}
	return false
}
