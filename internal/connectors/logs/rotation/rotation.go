// Package rotation recognizes a log file after it was rotated: by its name, by its inode, and by fingerprints of its content.
package rotation

import (
	"fmt"
	"hash/crc64"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Lost is the reason that a task's status gives for skipped records when the task has lost a file. The number of unread lines is not known.
const Lost = "counting one for each file that was cut or removed and may have had unread lines"

// Inode identifies a file across renames. A copy has another inode, and the inode of a deleted file is soon reused.
type Inode struct{ Device, Number uint64 }

// ParseInode reads what String wrote. Any other text gives the zero Inode.
func ParseInode(text string) (i Inode) {
	if _, err := fmt.Sscanf(text, "%d:%d", &i.Device, &i.Number); err != nil {
		return Inode{}
	}
	return i
}

func (i Inode) String() string { return fmt.Sprintf("%d:%d", i.Device, i.Number) }

// TimeSlack is how much older than its original a copy may seem, because some programs truncate modification times to seconds.
const TimeSlack = 2 * time.Second

// FingerprintSize is the maximum number of bytes that a fingerprint covers.
const FingerprintSize = 512

// Fingerprint is the length and the checksum of a range of a file's bytes. The zero Fingerprint covers no bytes.
type Fingerprint struct {
	Size int
	sum  uint64
}

// Head returns the fingerprint of the first bytes of b.
func Head(b []byte) (f Fingerprint) {
	f.Extend(0, b)
	return f
}

// Tail returns the fingerprint of the last bytes of b.
func Tail(b []byte) Fingerprint { return Head(b[max(len(b)-FingerprintSize, 0):]) }

// ParseFingerprint reads what String wrote. Any other text gives the zero Fingerprint.
func ParseFingerprint(text string) (f Fingerprint) {
	if n, err := fmt.Sscanf(text, "%d:%x", &f.Size, &f.sum); n != 2 || err != nil || f.Size < 1 || f.Size > FingerprintSize {
		return Fingerprint{}
	}
	return f
}

func (f Fingerprint) String() string {
	if f.Size == 0 {
		return ""
	}
	return fmt.Sprintf("%d:%016x", f.Size, f.sum)
}

// Extend adds bytes that were read at a position to the fingerprint of a file's first bytes.
func (f *Fingerprint) Extend(position int64, b []byte) {
	if int64(f.Size) != position {
		return // the position was set from outside, or lies beyond the first bytes
	}
	b = b[:min(len(b), FingerprintSize-f.Size)]
	f.sum = crc64.Update(f.sum, crc64.MakeTable(crc64.ECMA), b)
	f.Size += len(b)
}

// Begins reports whether b begins with the bytes that f stands for.
func (f Fingerprint) Begins(b []byte) bool { return len(b) >= f.Size && Head(b[:f.Size]) == f }

// IsSuffix reports whether a text is what logrotate and others append to a name: .1, -20240131, .2024-01-31-12, .2.gz.
func IsSuffix(text string) bool {
	const allowed = "0123456789:_.-abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	return len(text) >= 2 && (text[0] == '.' || text[0] == '-') && text[1] >= '0' && text[1] <= '9' && strings.Trim(text, allowed) == ""
}

// infixed matches a name with a date or a number before its extension. A date begins with its year, or ends with it.
var infixed = regexp.MustCompile(`^(.+?)[-._](?:((?:\d{4}-?\d\d-?\d\d|\d\d-\d\d-\d{4})(?:[-._T]?\d+)*)|\d+)(\.[A-Za-z]\w*)$`)

// TrimInfix returns the name of the log that Log4j or Logback rotates to a name such as app-2024-01-31-2.log.gz or app.1.log, or "".
// Without a date the name may as well be that of another log.
func TrimInfix(name string) (log string, dated bool) {
	if IsCompressed(name) {
		name = strings.TrimSuffix(name, filepath.Ext(name))
	}
	parts := infixed.FindStringSubmatch(name)
	if parts == nil {
		return "", false
	}
	return parts[1] + parts[3], parts[2] != ""
}

// IsCompressed reports whether a name ends as that of a compressed file.
func IsCompressed(name string) bool {
	return slices.Contains([]string{".gz", ".bz2", ".xz", ".zst", ".zip", ".lz4"}, filepath.Ext(name))
}
